import Bytes
internal import Migration
public import RDB
import RESP
internal import Slots
public import Store
public import ToolSupport

/// Sends the commands for distinct keys in batches, and lets the cluster execute one batch while the next is made.
public final class TransferPipeline {
    private static let batchBytes = 512 << 10
    /// Twice this stays below the size from which a command travels alone, in fragments.
    private static let stringBytesMax = 6 << 10

    public let commands: KeyTransfer

    private let node: NodeConnection
    /// Complete MSETs, and the arguments of the next one.
    private var strings = ReplyWriter()
    private var pairs = ReplyWriter()
    private var pairCount = 0
    /// The block of slots that those are in. No split divides a block, so an MSET stays within a group.
    private var block = 0
    private var batchesInFlight = 0

    public init(to node: NodeConnection, _ commands: KeyTransfer) {
        self.node = node
        self.commands = commands
    }

    /// Adds a short string without an expiry to an MSET, which costs a fraction of as many SETs. Returns false for other keys.
    public func addString(
        _ key: [UInt8], slot: Int, in database: Int, of keyspace: borrowing Keyspace
    )
        -> Bool
    {
        guard let handle = keyspace.locate(key.span, in: database), !keyspace.isMortal(handle),
            keyspace.kind(of: handle) == .string,
            key.count + keyspace.length(ofString: handle) < Self.stringBytesMax
        else { return false }
        if slot / HashSlot.perBlock != block || pairs.bytes.count >= Self.stringBytesMax {
            endMSET()
        }
        block = slot / HashSlot.perBlock
        pairCount += 1
        pairs.bulk(key.span)
        keyspace.withBytes(of: handle) { pairs.bulk($0) }
        return true
    }

    /// Sends a batch if enough commands wait. After an error the connection is unusable.
    public func sendIfFull() throws {
        if commands.byteCount + strings.bytes.count >= Self.batchBytes { try send(leaving: 1) }
    }

    /// Returns when all commands are executed. After an error the connection is unusable.
    public func finish() throws { try send(leaving: 0) }

    private func endMSET() {
        guard pairCount > 0 else { return }
        strings.array(1 + 2 * pairCount)
        strings.bulk("MSET")
        strings.bytes.append(pairs.bytes.readable)
        pairs.bytes.truncate(to: 0)
        pairCount = 0
    }

    private func send(leaving count: Int) throws {
        endMSET()
        // No other command has the reply of PING, so they need not be counted.
        try node.write(commands.take() + strings.bytes.copyBytes() + Array("PING\r\n".utf8))
        strings.bytes.truncate(to: 0)
        batchesInFlight += 1
        while batchesInFlight > count {
            let reply = try node.reply()
            try ImportTarget.check(reply, of: words("a write"))
            if reply == .simple("PONG") { batchesInFlight -= 1 }
        }
    }
}
