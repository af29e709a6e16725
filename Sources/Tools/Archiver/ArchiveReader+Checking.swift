public import ArchiveFormat
internal import ObjectStorage

extension ArchiveReader {
    /// The names of all objects that make up the archive. Any others but the heartbeat are garbage.
    public var neededObjects: [String] {
        guard link.number > 0 else { return [ArchiveFolder.identity] }
        let manifests = (link.checkpoint...link.number).map { ArchiveFolder.manifests.name($0) }
        return [ArchiveFolder.identity, ArchiveFolder.head] + manifests + catalog.objects
    }

    /// Reads every object, and describes each that is damaged or missing. Damaged garbage counts, since it shows failing storage.
    public func checkObjects(progress: (_ done: Int, _ of: Int) -> Void) throws(ArchiveError)
        -> (objects: Int, problems: [String])
    {
        let needed = Set(neededObjects)
        var names = needed
        if try storage({ try objects.store.get(ArchiveFolder.heartbeat) }) != nil {
            names.insert(ArchiveFolder.heartbeat)
        }
        for folder in ArchiveFolder.allCases {
            names.formUnion(try objects.list(folder).map(\.name))
        }
        var problems: [String] = []
        var missing: Set<String> = []
        // The identity was verified when the archive was opened.
        for (done, name) in names.sorted().enumerated() where name != ArchiveFolder.identity {
            progress(done, names.count)
            do {
                if try objects.find(name) == nil, needed.contains(name) { missing.insert(name) }
            } catch {
                guard case .damaged(let problem) = error else { throw error }
                problems.append(problem)
            }
        }
        if !missing.isEmpty {
            // They may have expired meanwhile.
            var present = self
            try present.refresh()
            problems += missing.intersection(present.neededObjects).sorted().map {
                "\($0) is missing"
            }
        }
        return (names.count, problems)
    }
}
