import Glibc

/// Orders the streams of a Redis Cluster's primaries where MIGRATE moves keys between them.
///
/// A move is a RESTORE-ASKING in one stream, the *arrival*, and a later DEL in another. Applied in any order, the DEL could
/// remove the moved key, and the old primary's earlier writes could change it once more. So:
///
/// 1. A DEL leaves out a key whose arrival in another stream is not applied yet. Readers keep seeing the key.
/// 2. An arrival waits until the other streams are applied as far as they had come after it. It then replaces the key.
///
/// Both need a look ahead. A stream is applied only up to its *horizon*: what had been received before all primaries were
/// last asked for their offsets. All streams are scanned up to those offsets.
final class SlotMoves {
    private struct Arrival {
        let key: KeyName
        /// The offsets in front of its command and behind it.
        let start: Int
        let end: Int
        /// For each stream, an offset behind the DEL; nil until the arrival is within the horizon.
        var awaited: [Int]?
    }

    /// More keys on the move than this make the importer copy everything again.
    static let arrivalsMax = 1 << 22
    /// How many arrivals one batch may pass.
    private static let arrivalsPerBatch = 1000

    private let links: [ReplicationLink]
    private var scanned: [ImportState.Position]
    private var horizon: [Int]
    /// For each stream, those that are not applied, in order.
    private var arrivals: [ArraySlice<Arrival>]
    /// The pending arrivals by key: their streams, and whether a DEL has left the key out.
    private var expected: [KeyName: (streams: [Int], hasDeparted: Bool)] = [:]

    init(_ links: [ReplicationLink], at positions: [ImportState.Position]) {
        self.links = links
        scanned = positions
        horizon = positions.map(\.offset)
        arrivals = links.map { _ in [] }
    }

    var isOverfull: Bool { expected.count > Self.arrivalsMax }

    /// Notes a key in the RDB file of a new primary, which is loaded before its stream is applied.
    func expect(_ key: KeyName, inFileOf stream: Int) {
        add(Arrival(key: key, start: horizon[stream], end: horizon[stream]), to: stream)
    }

    private func add(_ arrival: Arrival, to stream: Int) {
        arrivals[stream].append(arrival)
        expected[arrival.key, default: ([], false)].streams.append(stream)
    }

    /// Moves the horizons to what has been received, and returns up to which offset each stream may be applied now.
    ///
    /// - Parameters:
    ///   - applied: of the first streams. The others are only scanned.
    ///   - offsets: asks the primaries how far they have written.
    func limits(after applied: [Int], asking offsets: () throws -> [Int]) throws -> [Int] {
        for (stream, offset) in applied.enumerated() { forget(in: stream, upTo: offset) }
        if zip(links, horizon).contains(where: { $0.progress.offset > $1 }) {
            try lookAhead(offsets)
        }
        func mustWait(_ arrival: Arrival, in stream: Int, except held: [Int] = []) -> Bool {
            guard let awaited = arrival.awaited else { return true }
            return applied.indices.contains {
                $0 != stream && !held.contains($0) && applied[$0] < awaited[$0]
            }
        }
        var limits = applied.indices.map { stream in
            let first =
                arrivals[stream].prefix(Self.arrivalsPerBatch).first { mustWait($0, in: stream) }
                ?? arrivals[stream].dropFirst(Self.arrivalsPerBatch).first {
                    $0.start > applied[stream]
                }
            return min(horizon[stream], first?.start ?? .max)
        }
        // Keys that move in both directions make streams wait for each other. The earliest of these moves has its DEL applied.
        let held = applied.indices.filter { limits[$0] <= applied[$0] && applied[$0] < horizon[$0] }
        let heads = held.compactMap { stream in
            arrivals[stream].first.map { (stream: stream, arrival: $0) }
        }
        if heads.allSatisfy({ !mustWait($0.arrival, in: $0.stream, except: held) }),
            let next = heads.first(where: { expected[$0.arrival.key]?.hasDeparted == true })
                ?? heads.first
        {
            limits[next.stream] = next.arrival.end
        }
        return limits
    }

    /// Takes the keys that have moved to other primaries out of a stream's deletions.
    func spareMovedKeys(in batch: inout StreamBatch, of stream: Int) {
        guard !expected.isEmpty else { return }
        batch.commands = batch.commands.compactMap { database, command in
            let name = String(decoding: command[0], as: UTF8.self).lowercased()
            guard name == "del" || name == "unlink" else { return (database, command) }
            let keys = command.dropFirst().filter {
                let key = KeyName(database: database, name: $0)
                guard expected[key]?.streams.contains(where: { $0 != stream }) == true else {
                    return true
                }
                expected[key]?.hasDeparted = true
                return false
            }
            return keys.isEmpty ? nil : (database, [command[0]] + keys)
        }
    }

    private func forget(in stream: Int, upTo offset: Int) {
        while let arrival = arrivals[stream].first, arrival.end <= offset {
            arrivals[stream].removeFirst()
            var streams = expected[arrival.key]?.streams ?? []
            if let at = streams.firstIndex(of: stream) { streams.remove(at: at) }
            expected[arrival.key] = streams.isEmpty ? nil : (streams, false)
        }
        if arrivals[stream].isEmpty { arrivals[stream] = [] }
    }

    private func lookAhead(_ offsets: () throws -> [Int]) throws {
        for stream in links.indices { try scan(stream, upTo: links[stream].progress.offset) }
        horizon = scanned.map(\.offset)
        // MIGRATE blocks its server, so these offsets are behind the DEL of every arrival that was received before.
        let awaited = try offsets()
        for stream in links.indices {
            for at in arrivals[stream].indices.reversed() {
                guard arrivals[stream][at].awaited == nil else { break }
                arrivals[stream][at].awaited = awaited
            }
            while links[stream].progress.offset < awaited[stream] {
                if let failure = links[stream].progress.failure { throw failure }
                usleep(200)
            }
            try scan(stream, upTo: awaited[stream])
        }
    }

    private func scan(_ stream: Int, upTo end: Int) throws {
        while !isOverfull,
            let batch = try links[stream].batch(at: scanned[stream], upTo: end, commandsMax: nil)
        {
            for (key, offsets) in batch.arrivals {
                add(
                    Arrival(key: key, start: offsets.lowerBound, end: offsets.upperBound),
                    to: stream)
            }
            scanned[stream] = batch.end
        }
    }
}
