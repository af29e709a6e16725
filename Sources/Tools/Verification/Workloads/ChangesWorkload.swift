public import Bytes
public import RESP

/// Follows SKEIN.CHANGES for keys that are only incremented. Each key's values must then follow each other without a hole or
/// a repetition, except across a gap that was reported.
public struct ChangesFollower {
    public let prefix: String
    public private(set) var cursor: String?
    /// By key, the last value since the last gap.
    public private(set) var values: [String: Int64] = [:]
    public private(set) var gaps = 0
    public private(set) var problems: [String] = []

    public init(prefix: String) { self.prefix = prefix }

    public func command(count: Int, blockingMilliseconds: Int? = nil) -> ClientCommand {
        ClientCommand(
            ["SKEIN.CHANGES", prefix] + (cursor.map { ["AFTER", $0, "COUNT", "\(count)"] } ?? [])
                + (blockingMilliseconds.map { ["BLOCK", "\($0)"] } ?? []))
    }

    /// Takes a reply to `command`, or only its first `limit` changes, as a client that fails in between would. Returns how
    /// many it has taken.
    @discardableResult
    public mutating func take(_ reply: ParsedReply, limit: Int = .max) -> Int {
        func text(_ part: ParsedReply) -> String {
            String(decoding: part.bytes ?? [], as: UTF8.self)
        }
        guard reply.elements.count == 2,
            reply.elements[1].elements.allSatisfy({ $0.elements.count >= 5 })
        else {
            problems.append("SKEIN.CHANGES: \(reply.summary)")
            return 0
        }
        let changes = reply.elements[1].elements.map(\.elements)
        for change in changes.prefix(limit) {
            cursor = text(change[4])
            guard change[1] != .null, let value = Int64(text(change[2])) else {
                (values, gaps) = ([:], gaps + 1)
                continue
            }
            if let last = values.updateValue(value, forKey: text(change[1])), value != last &+ 1 {
                problems.append("\(text(change[1])) is \(value) after \(last)")
            }
        }
        if changes.count <= limit { cursor = text(reply.elements[0]) }
        return min(limit, changes.count)
    }
}

/// INCR, and one watch whose cursor passes from client to client, and so from node to node.
public final class ChangesWorkload: PrefixedWorkload {
    public let name = "changes"
    private static let keyCount: UInt64 = 8
    /// The final reads give up after this many empty replies in a row, each of which waits for a second.
    private static let emptyRepliesMax = 5
    private static let finalReadsMax = 10_000

    private let prefix: String
    private var follower: ChangesFollower
    private var epoch = 0
    /// By token, the cursor from which a call reads, and how much of the reply is taken.
    private var reads: [Int: (cursor: String?, limit: Int)] = [:]
    /// By token, the key of an INCR that was sent while the watch ran, and the watch's gaps until then.
    private var increments: [Int: (key: String, gaps: Int)] = [:]
    /// By key, the highest acknowledged value that the watch must deliver, unless it reports another gap.
    private var acknowledged: [String: (value: Int64, gaps: Int)] = [:]
    /// Nil until the final reads begin.
    private var emptyReplies: Int?
    private var nextToken = 0
    private var verdict = WorkloadVerdict()

    /// The number of changes that the watch has delivered.
    public private(set) var deliveredCount = 0

    public init(prefix: String = "") {
        self.prefix = prefix
        follower = ChangesFollower(prefix: "\(prefix)changes:0:")
    }

    public var keys: [String] {
        (0...epoch).flatMap { epoch in (0..<Self.keyCount).map { "\(prefix)changes:\(epoch):\($0)" }
        }
    }

    public func step(session: Int, now: Moment, random: inout SeededGenerator) -> Call {
        nextToken += 1
        guard random.happens(0.3) else {
            let key = follower.prefix + "\(random.below(Self.keyCount))"
            if follower.cursor != nil { increments[nextToken] = (key, follower.gaps) }
            return Call(ClientCommand("INCR", key), token: nextToken)
        }
        reads[nextToken] = (follower.cursor, random.pick([1, .max, .max]))
        let words = follower.command(count: random.pick([2, 20]))
        return Call(words, token: nextToken, behind: [ClientCommand("SKEIN.TAG", "watcher")])
    }

    public func finish(_ token: Int, _ outcome: Outcome, now: Moment) {
        let (read, increment) = (
            reads.removeValue(forKey: token), increments.removeValue(forKey: token)
        )
        switch outcome {
        case .rejected: verdict.rejected += 1
        case .unknown: verdict.unknown += 1
        case .reply(let reply):
            verdict.replied += 1
            // Another client may have moved the cursor meanwhile.
            if let read, read.cursor == follower.cursor {
                let count = follower.take(reply, limit: read.limit)
                deliveredCount += count
                emptyReplies = emptyReplies.map { count == 0 ? $0 + 1 : 0 }
            }
            if let increment, increment.gaps == follower.gaps, let value = reply.number,
                value > acknowledged[increment.key]?.value ?? 0
            {
                acknowledged[increment.key] = (value, increment.gaps)
            }
        }
    }

    public func beginAnew() {
        epoch += 1
        (verdict, reads, increments, acknowledged, emptyReplies) = (check(), [:], [:], [:], nil)
        follower = ChangesFollower(prefix: "\(prefix)changes:\(epoch):")
    }

    /// Follows the watch until it has delivered all acknowledged changes.
    public func finalRead(_ number: Int, session: Int, now: Moment) -> Call? {
        emptyReplies = emptyReplies ?? 0
        guard !undelivered.isEmpty, !hasRunDry, number < Self.finalReadsMax else { return nil }
        nextToken += 1
        reads[nextToken] = (follower.cursor, .max)
        return Call(follower.command(count: 1000, blockingMilliseconds: 1000), token: nextToken)
    }

    private var hasRunDry: Bool { emptyReplies ?? 0 >= Self.emptyRepliesMax }

    /// A description of each acknowledged change that the watch still owes.
    private var undelivered: [String] {
        acknowledged.filter { $1.gaps == follower.gaps && $1.value > follower.values[$0] ?? 0 }
            .map { "\($0) became \($1.value), but the watch never says so" }.sorted()
    }

    public func check() -> WorkloadVerdict {
        var verdict = verdict
        verdict.violations += (follower.problems + (hasRunDry ? undelivered : [])).map {
            Violation(name, $0)
        }
        return verdict
    }
}
