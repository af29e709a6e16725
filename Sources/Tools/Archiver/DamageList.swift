public import ArchiveFormat

/// The objects that were found damaged or missing, as the object `damage` records them: a line `NAME TIME` for each.
public struct DamageList: Equatable, Sendable {
    /// By name, the time of the latest cut when the damage was found, in milliseconds since 1970. The name of a manifest stands
    /// for a salvage that has lost changes up to that number.
    var found: [String: Int64] = [:]

    /// The damaged chunks and parts of bases, sorted.
    public var objects: [String] {
        found.keys.filter { ArchiveFolder.manifests.number(in: $0) == nil }.sorted()
    }

    /// Objects up to this claim may belong to lost manifests, which somebody may yet bring back; 0 if none were lost.
    public var lastLostManifest: UInt64 {
        found.keys.compactMap(ArchiveFolder.manifests.number).max() ?? 0
    }

    func contains(_ name: String) -> Bool { found[name] != nil }

    /// A damaged object from which the catalog's last state would be restored.
    func obstruction(in catalog: Catalog) -> String? {
        found.isEmpty ? nil : catalog.latestObjects.first(where: contains)
    }

    /// What lost manifests may have named is kept for one window. `time` is that of the latest cut.
    mutating func expireLostManifests(at time: Int64, by retention: Retention) {
        for (name, since) in found where ArchiveFolder.manifests.number(in: name) != nil {
            found[name] =
                since == 0 ? time : time - since > retention.windowMilliseconds ? nil : since
        }
    }

    var encoded: [UInt8] { found.map { "\($0) \($1)\n" }.sorted().flatMap(\.utf8) }

    /// The chunk or part of a base that the text of an `ArchiveError.damaged` is about, if it is about one.
    static func object(in problem: String) -> String? {
        let name = String(problem.prefix { $0 != " " })
        return [ArchiveFolder.chunks, .bases].contains { $0.number(in: name) != nil } ? name : nil
    }
}

extension ArchiveReader {
    /// What the archivers have found so far.
    public func knownDamage() throws(ArchiveError) -> DamageList {
        var list = DamageList()
        for line in try objects.readText(ArchiveFolder.damage).split(separator: "\n") {
            let words = line.split(separator: " ")
            if words.count == 2 { list.found[String(words[0])] = Int64(words[1]) }
        }
        return list
    }
}
