internal import Bytes
public import RESP

/// A logged command by which an origin tells the replicas which replies it has, so that they free them.
///
/// Every run does that too. But an origin may send no further run for hours, and long replies should not stay that long.
/// The only argument is `writes | waiters`, two `NumberSet`s.
public struct ReplyConfirmation {
    /// The cluster version that introduced it.
    public static var since: UInt32 { ReplyRetention.since }

    private let writes: NumberSet
    private let waiters: NumberSet

    public init(writes: NumberSet, waiters: NumberSet) {
        self.writes = writes.part(from: 0, atMost: RunHeader.rangesMax)
        self.waiters = waiters.part(from: 0, atMost: RunHeader.rangesMax)
    }

    /// Nil if the request is not a sound confirmation.
    public init?(_ request: Request) {
        guard request.count == 1 else { return nil }
        var reader = ByteReader(request[0])
        guard let writes = try? NumberSet(from: &reader),
            let waiters = try? NumberSet(from: &reader),
            reader.remaining == 0
        else { return nil }
        self.init(writes: writes, waiters: waiters)
    }

    /// The command's arguments, encoded as in a run.
    public var arguments: [UInt8] {
        var argument = ByteBuffer()
        writes.encode(into: &argument)
        waiters.encode(into: &argument)
        var encoded = ByteBuffer()
        encoded.append(varint: 1)
        encoded.append(lengthPrefixed: argument.readable)
        return encoded.copyBytes()
    }

    func apply(to table: inout DeduplicationTable, origin: Origin) {
        table.confirm(writes, by: origin)
        table.confirm(waiters, by: origin.ofWaiters)
    }
}
