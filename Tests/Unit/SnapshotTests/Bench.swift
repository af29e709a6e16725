import Bytes

@testable import Simulator
@testable import Snapshot

/// An executor with a disk of its own, and the events that it reported.
final class Bench {
    let disk: VirtualSnapshots
    var executor: SnapshotExecutor<VirtualSnapshots>
    var events: [SnapshotEvent] = []

    init(_ disk: VirtualSnapshots = VirtualSnapshots()) {
        self.disk = disk
        executor = disk.newExecutor()
    }

    /// Executes commands and returns only their events.
    @discardableResult
    func run(_ commands: SnapshotCommand...) -> [SnapshotEvent] { run(commands) }

    @discardableResult
    func run(_ commands: [SnapshotCommand]) -> [SnapshotEvent] {
        let before = events.count
        for command in commands { executor.execute(command) { events.append($0) } }
        return Array(events[before...])
    }

    /// The whole stream of a snapshot, loaded chunk by chunk; nil if that fails.
    func load(_ id: SnapshotID) -> [UInt8]? {
        var stream: [UInt8] = []
        var command = SnapshotCommand.load(id)
        while true {
            guard case .loaded(_, let bytes, let isLast)? = run(command).first else { return nil }
            stream += copy(bytes)
            if isLast { return stream }
            command = .loadMore(id)
        }
    }

    /// The whole file of a snapshot, read piece by piece.
    func readFile(_ id: SnapshotID, pieceBytes: Int) -> [UInt8]? {
        var bytes: [UInt8] = []
        while true {
            let reply = run(.read(id, offset: bytes.count, count: pieceBytes)).last
            guard case .read(_, _, let piece?, let fileBytes)? = reply else { return nil }
            bytes += copy(piece)
            if bytes.count == fileBytes { return bytes }
        }
    }
}

func shared(_ bytes: [UInt8]) -> SharedBytes { SharedBytes(ByteBuffer(bytes)) }

func copy(_ bytes: SharedBytes) -> [UInt8] { ByteBuffer(copying: bytes.span).copyBytes() }

/// The commands that write a stream.
func writing(_ stream: [UInt8], _ header: SnapshotHeader = someHeader()) -> [SnapshotCommand] {
    var commands: [SnapshotCommand] = [.begin(header)]
    for from in stride(from: 0, to: stream.count, by: header.chunkBytes) {
        let to = min(from + header.chunkBytes, stream.count)
        commands.append(.chunk(header.id, shared(Array(stream[from..<to]))))
    }
    return commands + [.finish(header.id)]
}

/// The commands that receive a file.
func receiving(_ file: [UInt8], _ id: SnapshotID = someID, pieceBytes: Int) -> [SnapshotCommand] {
    stride(from: 0, to: file.count, by: pieceBytes).map { from in
        let to = min(from + pieceBytes, file.count)
        return .receive(
            id, offset: from, shared(Array(file[from..<to])), isLast: to == file.count)
    }
}
