public import Bytes
public import Cluster
public import Slots

/// Why the node of a data directory can never be a member of its cluster again. The number is
/// stored on disk.
public enum Expulsion: UInt8, Sendable {
    /// It was removed (SKEIN.FORGET), or another node took its place.
    case removed = 1
    /// The directory is an older copy of itself, so the node has forgotten promises.
    case rolledBack = 2
}

/// Body of a `removalNotice` frame: `u8 reason | u64 u64 cluster id`. Closes the link.
public struct RemovalNotice: Equatable, Sendable {
    public var reason: Expulsion
    public var cluster0: UInt64
    public var cluster1: UInt64

    public init(reason: Expulsion, cluster0: UInt64, cluster1: UInt64) {
        self.reason = reason
        self.cluster0 = cluster0
        self.cluster1 = cluster1
    }

    /// Appends the body.
    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(reason.rawValue)
        bytes.append(littleEndian: cluster0)
        bytes.append(littleEndian: cluster1)
    }

    /// Reads a body.
    public init(decoding body: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(body)
        reason = try reader.readCase("removal notice")
        cluster0 = try reader.read()
        cluster1 = try reader.read()
        guard reader.remaining == 0 else { throw .invalid("length of a removal notice") }
    }
}

/// A request from an operator; follows the group in a `request` frame: `u8 kind | body`. It may get
/// lost, because the sender repeats it until it sees that it was carried out. A receiver that does
/// not lead the group ignores it.
public enum OperatorRequest: Equatable, Sendable {
    /// Kind 1, a change of the cluster's nodes; the group is the system group.
    case changeNodes(NodeChange)
    /// Kind 2, `u16 node`: transfer leadership to this node.
    case transfer(to: UInt16)
    /// Kind 3, `u16 slot`: split the group there.
    case split(at: HashSlot)
    /// Kind 4, `u32 group | u16 slot`, from that group's leader to the system group's: split it there, unless there are
    /// enough groups.
    case suggestSplit(group: UInt32, at: HashSlot)

    public func encode(into bytes: inout ByteBuffer) {
        switch self {
        case .changeNodes(let change):
            bytes.append(UInt8(1))
            change.encode(into: &bytes)
        case .transfer(let node):
            bytes.append(UInt8(2))
            bytes.append(littleEndian: node)
        case .split(let slot):
            bytes.append(UInt8(3))
            bytes.append(littleEndian: slot.raw)
        case .suggestSplit(let group, let slot):
            bytes.append(UInt8(4))
            bytes.append(littleEndian: group)
            bytes.append(littleEndian: slot.raw)
        }
    }

    public init(from reader: inout ByteReader) throws(DecodeError) {
        switch try reader.read(UInt8.self) {
        case 1:
            let rest = reader.remaining
            self = .changeNodes(try NodeChange(decoding: try reader.readBytes(rest)))
        case 2: self = .transfer(to: try reader.read())
        case 3: self = .split(at: try Self.readSlot(&reader))
        case 4: self = .suggestSplit(group: try reader.read(), at: try Self.readSlot(&reader))
        default: throw .invalid("request")
        }
    }

    private static func readSlot(_ reader: inout ByteReader) throws(DecodeError) -> HashSlot {
        let slot: UInt16 = try reader.read()
        guard slot < UInt16(HashSlot.count) else { throw .invalid("slot") }
        return HashSlot(slot)
    }
}
