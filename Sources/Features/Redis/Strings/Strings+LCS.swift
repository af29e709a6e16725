internal import Bytes
internal import Commands
internal import RESP
internal import Store

// LCS, the longest common subsequence of two strings.
extension Strings {
    static func lcs(_ context: inout CommandContext, _ request: borrowing Request) {
        // Looking for one key may remove the other if that has expired, and then handles are stale.
        _ = context.find(request[1])
        let second = context.find(request[2])
        let keys = [context.find(request[1]), second]
        for case let key? in keys where context.keyspace.kind(of: key) != .string {
            return context.reply.error("ERR The specified keys must contain string values")
        }
        guard let options = LCSOptions(&context, request) else { return }
        let counts = keys.map { $0.map { context.keyspace.string($0).count } ?? 0 }
        // Redis makes a table of 32-bit numbers, and limits its size.
        let cells = (counts[0] + 1) * (counts[1] + 1)
        guard cells <= Keyspace.stringBytesMax / 4 else {
            context.reply.error(
                """
                ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len
                """)
            return
        }
        // A cell takes much less time than an element of a collection.
        guard context.mayLookAt(cells / 16) else { return }
        // Two rows of the table, the copies, and a bit for each cell.
        guard 9 * (counts[0] + counts[1]) + cells / 8 <= context.scratchBytesMax else {
            return context.refuseAllocation()
        }
        let texts = keys.map { $0.map { context.keyspace.copyString($0) } ?? [] }
        let common = CommonSubsequence(texts[0], texts[1], withPath: !options.wantsLength)
        if options.wantsRanges {
            context.replyRanges(common, options)
        } else if options.wantsLength {
            context.reply.integer(Int64(common.length))
        } else {
            context.reply.bulk(common.text.span)
        }
    }
}

private struct LCSOptions {
    private(set) var wantsLength = false
    private(set) var wantsRanges = false
    private(set) var withLengths = false
    private(set) var shortest: Int64 = 0

    /// Writes the error reply and returns nil for invalid options.
    init?(_ context: inout CommandContext, _ request: borrowing Request) {
        var position = 3
        while position < request.count {
            if request.matches(position, "idx") {
                wantsRanges = true
            } else if request.matches(position, "len") {
                wantsLength = true
            } else if request.matches(position, "withmatchlen") {
                withLengths = true
            } else if request.matches(position, "minmatchlen"), position + 1 < request.count {
                position += 1
                guard let given = context.integer(request, position) else { return nil }
                shortest = given
            } else {
                context.reply.error(ErrorText.syntax)
                return nil
            }
            position += 1
        }
        guard wantsRanges, wantsLength else { return }
        context.reply.error("ERR If you want both the length and indexes, IDX alone returns them")
        return nil
    }
}

/// Dynamic programming (Wagner and Fischer, "The String-to-String Correction Problem", 1974): the
/// length for each pair of prefixes follows from the lengths for shorter prefixes. Ties shorten the
/// second string, which selects the same subsequence as Redis.
///
/// Of the table, two rows are enough for the length, and one bit per cell for the way back.
private struct CommonSubsequence {
    /// Runs of bytes that both strings have, from the end to the beginning.
    struct Run {
        var one: Range<Int>
        var other: Range<Int>
    }

    private(set) var length = 0
    private(set) var text: [UInt8] = []
    private(set) var runs: [Run] = []

    init(_ one: [UInt8], _ other: [UInt8], withPath: Bool) {
        if one.isEmpty || other.isEmpty { return }
        let width = other.count + 1
        /// Whether the way back from a cell leads to the shorter prefix of `one`.
        var leadsUp = [UInt64](
            repeating: 0, count: withPath ? ((one.count + 1) * width + 63) / 64 : 0)
        var above = [UInt32](repeating: 0, count: width)
        var row = above
        for i in 1...one.count {
            let byte = one[i - 1]
            for j in 1..<width {
                if byte == other[j - 1] {
                    row[j] = above[j - 1] + 1
                } else if above[j] > row[j - 1] {
                    row[j] = above[j]
                    if withPath {
                        let cell = i * width + j
                        leadsUp[cell / 64] |= 1 << UInt64(cell % 64)
                    }
                } else {
                    row[j] = row[j - 1]
                }
            }
            swap(&above, &row)
        }
        length = Int(above[other.count])
        guard withPath else { return }
        text.reserveCapacity(length)
        var (i, j) = (one.count, other.count)
        while i > 0, j > 0 {
            guard one[i - 1] == other[j - 1] else {
                let cell = i * width + j
                if leadsUp[cell / 64] >> UInt64(cell % 64) & 1 == 1 { i -= 1 } else { j -= 1 }
                continue
            }
            (i, j) = (i - 1, j - 1)
            text.append(one[i])
            if let last = runs.last, last.one.lowerBound == i + 1, last.other.lowerBound == j + 1 {
                runs[runs.count - 1] = Run(
                    one: i..<last.one.upperBound, other: j..<last.other.upperBound)
            } else {
                runs.append(Run(one: i..<i + 1, other: j..<j + 1))
            }
        }
        text.reverse()
    }
}

extension CommandContext {
    fileprivate mutating func replyRanges(_ common: CommonSubsequence, _ options: LCSOptions) {
        reply.map(2)
        reply.bulk("matches")
        let runs = common.runs.filter { $0.one.count >= options.shortest }
        reply.array(runs.count)
        for run in runs {
            reply.array(options.withLengths ? 3 : 2)
            for range in [run.one, run.other] {
                reply.array(2)
                reply.integer(Int64(range.lowerBound))
                reply.integer(Int64(range.upperBound - 1))
            }
            if options.withLengths { reply.integer(Int64(run.one.count)) }
        }
        reply.field("len", common.length)
    }
}

extension Keyspace {
    /// The bytes of a string key.
    func copyString(_ handle: KeyHandle) -> [UInt8] {
        withBytes(of: handle) { $0.copied }
    }
}
