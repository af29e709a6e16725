internal import Bytes
internal import Commands
internal import RESP
internal import Slots

/// The keys that a command uses, for locks.
///
/// Keys are known by digests of their names under the cluster's secret seed. The database is left out, because commands
/// such as MOVE use two. Keys with one digest only wait for each other.
struct Footprint {
    var keys: [UInt64] = []
    /// The command may use any key of the group.
    var isAll = false
    var writes = false

    /// Adds the keys that a command has in `slots`.
    mutating func add(
        _ request: Request, _ spec: CommandSpec, _ hash: SipHash, in slots: SlotRange?
    ) {
        if spec.isWrite { writes = true }
        if spec.mayUseAnyKey(request) { isAll = true }
        var first = 1
        if case .everyGroup(.watch) = spec.scope { first = WatchMark.firstKey }
        spec.keys.forEachKey(of: request) { position in
            guard position >= first, slots?.contains(HashSlot.of(key: request[position])) ?? true
            else { return }
            keys.append(hash.hash(request[position]))
        }
    }

    func encode(into bytes: inout ByteBuffer) {
        bytes.append((isAll ? 1 : 0) | (writes ? 2 : 0))
        bytes.append(varint: UInt64(keys.count))
        for key in keys { bytes.append(littleEndian: key) }
    }
}

extension Footprint {
    init(from reader: inout ByteReader) throws(DecodeError) {
        let flags: UInt8 = try reader.read()
        (isAll, writes) = (flags & 1 != 0, flags & 2 != 0)
        for _ in 0..<(try reader.readCount()) { keys.append(try reader.read()) }
    }
}
