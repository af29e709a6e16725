internal import Bytes

/// What a start does first, and what an offline check does.
extension SnapshotExecutor where Files: ~Copyable {
    /// Lists the snapshots, checking headers and footers, and removes the unfinished files of a
    /// dead process. Call it before the first command.
    public mutating func list() throws(SnapshotFileError) -> SnapshotListing {
        var listing = SnapshotListing()
        let names = try files.names()
        for name in names where SnapshotID.isUnfinished(fileName: name) {
            try files.remove(name)
            listing.leftovers += 1
        }
        // This also covers names that the last run created but did not sync: the reader of the
        // listing will rely on them.
        try files.syncNames()
        for id in names.compactMap({ SnapshotID(fileName: $0) }).sorted(
            by: SnapshotID.isListedBefore)
        {
            do throws(SnapshotReadError) {
                listing.snapshots.append(try summary(of: id))
            } catch {
                listing.damaged.append(.init(id: id, reason: error.text(id)))
            }
        }
        return listing
    }

    /// Reads a whole snapshot. Throws a description of what is wrong with it.
    public mutating func verify(_ id: SnapshotID) throws(SnapshotFileError) -> SnapshotSummary {
        switch examine(id) {
        case .whole(let summary): return summary
        case .damaged(let reason), .unreadable(let reason): throw SnapshotFileError(reason)
        }
    }

    /// Reads a whole snapshot and reports its condition.
    public mutating func examine(_ id: SnapshotID) -> SnapshotFinding {
        do throws(SnapshotReadError) {
            let loading = try openLoading(id)
            defer { files.close(loading.file) }
            var chunk = ByteBuffer()
            while try advance(loading, into: &chunk) == .chunk { chunk.removeAll() }
            guard loading.reader.summary == loading.summary else {
                throw .damage(loading.reader.contradiction)
            }
            return .whole(loading.summary)
        } catch {
            switch error {
            case .damage: return .damaged(error.text(id))
            case .file: return .unreadable(error.text(id))
            }
        }
    }

    /// The newest intact snapshot of every group. Reads all of them completely.
    public mutating func newestWhole() throws(SnapshotFileError) -> [SnapshotSummary] {
        var newest: [SnapshotSummary] = []
        let ids = try files.names().compactMap { SnapshotID(fileName: $0) }
        for id in ids.sorted(by: SnapshotID.isListedBefore)
        where !newest.contains(where: { $0.id.group == id.group }) {
            if let summary = try? verify(id) { newest.append(summary) }
        }
        return newest
    }

    private mutating func summary(of id: SnapshotID) throws(SnapshotReadError) -> SnapshotSummary {
        let file: SnapshotFileHandle
        do throws(SnapshotFileError) { file = try files.open(id.fileName) } catch {
            throw .file(error)
        }
        defer { files.close(file) }
        return try summary(of: id, file).summary
    }
}

extension SnapshotID {
    /// By group, the newest first.
    fileprivate static func isListedBefore(_ one: SnapshotID, _ other: SnapshotID) -> Bool {
        one.group == other.group ? one > other : one.group < other.group
    }
}
