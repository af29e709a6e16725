internal import Bytes

/// Executes snapshot commands on files. The server's snapshot thread and the simulator's disk use
/// the same code. One command is one bounded step, so the commands of many snapshots interleave.
///
/// An error in one file ends the work on that file with an event. No error is fatal, and none
/// affects what was already durable.
public struct SnapshotExecutor<Files: SnapshotFiles & ~Copyable>: ~Copyable {
    var files: Files
    /// Work in progress, at most `inProgressMax` of each kind. Arrays, because there are only a few.
    var writings: [SnapshotWriting] = []
    var receivings: [SnapshotReceiving] = []
    var loadings: [SnapshotLoading] = []
    /// Open for followers; the one used last is at the end.
    var sendings: [SnapshotSending] = []
    /// Buffer for the bytes to write; reused.
    var output = ByteBuffer()

    public init(_ files: consuming Files) { self.files = files }

    /// Executes one command. `report` is called for each resulting event, in order.
    public mutating func execute(
        _ command: SnapshotCommand, report: (SnapshotEvent) -> Void
    ) {
        switch command {
        case .begin(let header): begin(header, report)
        case .chunk(let id, let bytes): write(bytes, of: id, report)
        case .finish(let id): finish(id, report)
        case .abandon(let id):
            forgetUnfinished(id)
            endLoading(id)
            report(.abandoned(id))
        case .receive(let id, let offset, let bytes, let isLast):
            receive(bytes, at: offset, of: id, isLast: isLast, report)
        case .load(let id): load(id, report)
        case .loadMore(let id): loadMore(id, report)
        case .read(let id, let offset, let count): read(id, at: offset, count: count, report)
        case .remove(let id): remove(id, report)
        }
    }

    /// Replies to a command that did not fit its queue.
    public mutating func refuse(_ command: SnapshotCommand, report: (SnapshotEvent) -> Void) {
        switch command {
        case .chunk(let id, _):
            guard writings.contains(where: { $0.id == id }) else { return }
            forgetUnfinished(id)
            report(.failed(id, "\(id.fileName) is given up: the disk does not keep up"))
        case .receive(let id, _, _, _):
            let upTo = receivings.first { $0.id == id }?.offset ?? 0
            report(.received(id, upTo: upTo))
        case .read(let id, let offset, _): report(.read(id, offset: offset, nil, fileBytes: 0))
        default: execute(command, report: report)
        }
    }

    /// Closes everything and removes unfinished files, for a clean shutdown.
    public mutating func stop() {
        for id in writings.map(\.id) + receivings.map(\.id) { forgetUnfinished(id) }
        for id in loadings.map(\.id) { endLoading(id) }
        for sending in sendings { files.close(sending.file) }
        sendings = []
    }

    /// Stops writing and receiving `id`, and removes the files. An error does not matter: the next
    /// start removes what is left.
    mutating func forgetUnfinished(_ id: SnapshotID) {
        if let at = writings.firstIndex(where: { $0.id == id }) {
            files.close(writings.remove(at: at).file)
            try? files.remove(id.partName)
        }
        if let at = receivings.firstIndex(where: { $0.id == id }) {
            files.close(receivings.remove(at: at).file)
            try? files.remove(id.incomingName)
        }
    }

    /// Makes a complete file durable under its name (F1).
    mutating func publish(_ file: SnapshotFileHandle, _ name: String, as id: SnapshotID)
        throws(SnapshotFileError)
    {
        try files.sync(file)
        try files.rename(name, to: id.fileName)
        // Readers of a replaced file continue with the old one, which has the same contents.
        try files.syncNames()
    }

    private mutating func remove(_ id: SnapshotID, _ report: (SnapshotEvent) -> Void) {
        endLoading(id)
        endSending(id)
        do throws(SnapshotFileError) {
            try files.remove(id.fileName)
            try files.syncNames()
            report(.removed(id, error: nil))
        } catch {
            report(.removed(id, error: error.description))
        }
    }
}
