import Glibc
internal import ToolSupport
import UV

/// Receives one source's RDB file and replication stream, as a replica, on a thread of its own.
///
/// Everything goes to disk at once, because a source drops a replica that does not keep up, and loading takes much longer than
/// receiving.
final class ReplicationLink: @unchecked Sendable {
    /// What the thread has achieved.
    struct Progress {
        /// Where the stream begins, once the source has replied to PSYNC.
        var start: ImportState.Position?
        var isFullSync = false
        var fileBytes = 0
        /// The RDB file, once it is complete.
        var file: OutputFile?
        /// The offset of the last byte of the stream that is on disk.
        var offset = 0
        /// Why the thread has ended.
        var failure: (any Error)?
        fileprivate var segments: [(first: Int, file: OutputFile)] = []
        fileprivate var isCancelled = false
    }

    private static let batchBytes = 256 << 10
    private static let segmentBytes = 64 << 20
    /// Sources send a newline or a PING every few seconds.
    private static let silenceMax: Int64 = 60_000

    private let shared = Monitor(Progress())
    private let directory: String
    // Of the thread.
    private let connection: NodeConnection
    private var input: ArraySlice<UInt8> = []
    private var acknowledgedAt: Int64 = 0

    /// - Parameter position: where to continue; nil for a full synchronization.
    init(
        _ connection: NodeConnection, after position: ImportState.Position?,
        spoolingIn directory: String
    ) throws {
        self.connection = connection
        self.directory = directory
        // Without a version, Valkey 9 writes an older format that has no fields that expire. Redis refuses the option.
        _ = try connection.call(all: [
            words("REPLCONF", "capa", "eof", "capa", "psync2"),
            words("REPLCONF", "version", "9.1.0"),
        ])
        try connection.send([
            words(
                "PSYNC", position?.replicationID ?? "?", "\(position.map { $0.offset + 1 } ?? -1)")
        ])
        try Thread(name: "skein-source") { [self] in
            do { try run(after: position) } catch { shared.withLock { $0.failure = error } }
        }.detach()
    }

    var progress: Progress { shared.withLock { $0 } }

    /// Ends the thread soon, which closes the connection.
    func cancel() { shared.withLock { $0.isCancelled = true } }

    /// Frees the disk space of the RDB file.
    func dropFile() { shared.withLock { $0.file = nil } }

    /// Frees the disk space of the stream up to `offset`.
    func discard(upTo offset: Int) {
        shared.withLock { progress in
            while progress.segments.count > 1, progress.segments[1].first <= offset {
                progress.segments.removeFirst()
            }
        }
    }

    /// The next commands; nil if no whole command or transaction has arrived that ends by the offset `limit`.
    func batch(at position: ImportState.Position, upTo limit: Int, commandsMax: Int?) throws
        -> StreamBatch?
    {
        var count = Self.batchBytes
        while true {
            let bytes = try read(
                after: position.offset, count: min(count, max(0, limit - position.offset)))
            let batch = try StreamBatch(bytes, at: position, commandsMax: commandsMax)
            if batch.end.offset > position.offset { return batch }
            guard bytes.count == count else { return nil }
            count *= 4
        }
    }

    /// Up to `count` bytes of the stream behind `offset`; fewer only if no more have arrived.
    private func read(after offset: Int, count: Int) throws -> [UInt8] {
        let (segments, last) = shared.withLock { ($0.segments, $0.offset) }
        guard segments.first?.first ?? offset <= offset else {
            throw ImportTarget.Refusal(description: "another import has reset this one")
        }
        var bytes: [UInt8] = []
        for (at, segment) in segments.enumerated() {
            let end = min(offset + count, at + 1 < segments.count ? segments[at + 1].first : last)
            let start = max(offset, segment.first)
            if start < end {
                bytes += try segment.file.read(start - segment.first..<end - segment.first)
            }
        }
        return bytes
    }

    // MARK: The thread

    private func run(after position: ImportState.Position?) throws {
        let reply = try line().split(separator: " ").map(String.init)
        var start: ImportState.Position
        if reply.count == 3, reply[0] == "+FULLRESYNC", let offset = Int(reply[2]) {
            start = ImportState.Position(replicationID: reply[1], offset: offset)
        } else if reply.first == "+CONTINUE", let position {
            start = position
            if reply.count > 1 { start.replicationID = reply[1] }
        } else {
            let text = "the source refuses PSYNC: \(reply.joined(separator: " ").dropFirst())"
            if ["-LOADING", "-NOMASTERLINK", "-MASTERDOWN"].contains(reply.first) {
                throw ConnectionError(text)
            }
            throw ImportTarget.Refusal(
                description: "\(text). Without replication, import an RDB file instead")
        }
        shared.withLock {
            $0.start = start
            $0.offset = start.offset
            $0.isFullSync = reply[0] == "+FULLRESYNC"
        }
        if reply[0] == "+FULLRESYNC" { try receiveFile() }
        var offset: Int = start.offset
        var segment: (first: Int, file: OutputFile)?
        while true {
            try fill(acknowledging: offset)
            if segment.map({ offset - $0.first >= Self.segmentBytes }) ?? true {
                let next = (offset, try OutputFile(temporaryIn: directory))
                segment = next
                shared.withLock { $0.segments.append(next) }
            }
            let bytes = Array(exchange(&input, with: []))
            try segment?.file.append(bytes.span)
            offset += bytes.count
            shared.withLock { $0.offset = offset }
        }
    }

    /// The file has its length in front, or a mark in front and behind.
    private func receiveFile() throws {
        let header = try line()
        let mark = header.hasPrefix("$EOF:") ? Array(header.utf8.dropFirst(5)) : []
        guard let length = mark.isEmpty ? Int(header.dropFirst()) : .max, length >= 0 else {
            throw ConnectionError("the source sends no RDB file: \(header)")
        }
        let file = try OutputFile(temporaryIn: directory)
        var size = 0
        while size < length {
            // Nothing follows the mark before the first acknowledgement.
            let isEnd = !mark.isEmpty && input.suffix(mark.count) == mark[...]
            let piece = input.dropLast(mark.count).prefix(length - size)
            try file.append(piece.span)
            size += piece.count
            input = isEnd ? [] : input.dropFirst(piece.count)
            shared.withLock { $0.fileBytes = size }
            if isEnd { break }
            if size < length { try receive() }
        }
        shared.withLock { $0.file = file }
    }

    /// The next line that is not empty.
    private func line() throws -> String {
        while true {
            input = input.drop { $0 == 0x0A }
            if let end = input.firstIndex(of: 0x0A) {
                defer { input = input[(end + 1)...] }
                return String(decoding: input[..<end].dropLast(), as: UTF8.self)
            }
            guard input.count < 4096 else {
                throw ConnectionError("the source does not speak Redis's protocol")
            }
            try receive()
        }
    }

    /// Waits until there is input, and acknowledges the stream a few times per second.
    private func fill(acknowledging offset: Int) throws {
        func acknowledge() throws {
            guard now() - acknowledgedAt >= 200 else { return }
            acknowledgedAt = now()
            try connection.send([words("REPLCONF", "ACK", "\(offset)")])
        }
        try acknowledge()
        while input.isEmpty { try receive(meanwhile: acknowledge) }
    }

    private func receive(meanwhile: () throws -> Void = {}) throws {
        let begun = now()
        repeat {
            guard !shared.withLock({ $0.isCancelled }) else { throw ConnectionError("cancelled") }
            guard now() - begun < Self.silenceMax else {
                throw ConnectionError("the source has been silent for a minute")
            }
            try meanwhile()
        } while !connection.isReadable(within: 200)
        input = (Array(input) + (try connection.read()))[...]
    }
}
