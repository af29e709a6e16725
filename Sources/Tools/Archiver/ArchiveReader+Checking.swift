public import ArchiveFormat
internal import ObjectStorage

extension ArchiveReader {
    /// The names of all objects that make up the archive. Any others in its folders are garbage.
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
        for name in [
            ArchiveFolder.heartbeat, ArchiveFolder.checkpointCopy, ArchiveFolder.damage,
            ArchiveFolder.retention,
        ]
        where try storage({ try objects.store.get(name) }) != nil {
            names.insert(name)
        }
        for folder in ArchiveFolder.allCases {
            names.formUnion(try objects.list(folder).map(\.name))
        }
        var problems: [String] = []
        var missing: Set<String> = []
        for name in [ArchiveFolder.identity, ArchiveFolder.identityCopy] {
            guard let object = try storage({ try objects.store.get(name) }) else {
                if needed.contains(name) { missing.insert(name) }
                continue
            }
            if (try? ArchiveIdentity(decoding: object))?.isSameArchive(as: identity) != true {
                problems.append("\(name) is damaged")
            }
        }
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
