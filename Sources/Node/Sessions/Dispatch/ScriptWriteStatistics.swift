internal import Bytes
internal import Commands
internal import RESP

/// Which scripts have not written lately, so that they are worth sending as reads. A wrong guess costs a round trip: the
/// leader returns the script, and it goes through the log.
///
/// Rejected: the leader runs every script, and skips the entry if it wrote nothing. A retransmitted copy could then see another
/// state and write, so the client's node would have to reject late replies.
struct ScriptWriteStatistics {
    /// Runs in a row without a write after which a script is sent as a read. After a wrong guess it takes eight times as many.
    private static let runsNeeded: Int8 = 8

    /// Scripts share a counter if their names have the same checksum modulo 256.
    private var runs = InlineArray<256, Int8>(repeating: 0)

    /// - Parameter request: EVAL, EVALSHA or FCALL.
    static func slot(of request: Request) -> UInt8 {
        UInt8(truncatingIfNeeded: CRC32C.checksum(request[1]))
    }

    func isRead(_ slot: UInt8) -> Bool { runs[Int(slot)] >= Self.runsNeeded }

    /// Notes a run through the log.
    mutating func note(_ slot: UInt8, hasEffect: Bool) {
        let count = runs[Int(slot)]
        runs[Int(slot)] = hasEffect ? min(count, 0) : min(count + 1, Self.runsNeeded)
    }

    /// The script was sent as a read, and needs the log.
    mutating func noteMiss(_ slot: UInt8) { runs[Int(slot)] = -7 * Self.runsNeeded }
}
