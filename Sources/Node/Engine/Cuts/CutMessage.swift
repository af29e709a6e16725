internal import Bytes
internal import Raft

/// The body of a frame of kind `cut`. Messages may be lost: an attempt then times out.
///
///     u8 kind | u64 attempt | u64 changes | varint milliseconds | length | mark | `Cut`, for the positions and labels
struct CutMessage {
    enum Kind: UInt8 {
        /// Does the receiver lead these groups? So a node that is stuck makes nobody else pause.
        case probe = 1
        case ready
        /// The first round, and its reply with the positions.
        case hold, held
        /// The second round, and its reply with the positions and labels.
        case confirm, confirmed
        /// The attempt has failed: from a participant, and from its coordinator.
        case refused, release
        /// To the system group's leader: log a cut soon, or log that these labels got none.
        case wanted, missed
        /// From that leader: an entry with these labels is committed.
        case logged
    }

    static let markBytesMax = 255
    /// In a message, and so in a logged cut.
    static let labelsMax = 128

    let kind: Kind
    var attempt: UInt64 = 0
    /// In `probe` and `hold`, only their groups matter.
    var positions: [Cut.Position] = []
    var labels: [Cut.Label] = []
    /// In `held`: the sum of the groups' `lastProposedChange`. Within the same terms, it grows exactly if data changes.
    var changes: UInt64 = 0
    /// In `hold`: the longest pause of commits.
    var pause = Interval(nanoseconds: 0)
    /// In `hold`: the name of a backup's mark; empty for a cut that is logged.
    var mark: [UInt8] = []

    func encode(into bytes: inout ByteBuffer) {
        bytes.append(kind.rawValue)
        bytes.append(littleEndian: attempt)
        bytes.append(littleEndian: changes)
        bytes.append(varint: UInt64(pause.milliseconds))
        bytes.append(lengthPrefixed: mark.span)
        Cut(time: 0, positions: positions, labels: labels).encode(into: &bytes)
    }
}

extension CutMessage {
    init(decoding body: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(body)
        let kind: Kind = try reader.readCase("kind")
        let attempt = try reader.read(UInt64.self)
        let changes = try reader.read(UInt64.self)
        let milliseconds: UInt32 = try reader.readNumber("pause")
        let mark = try reader.readLengthPrefixed().copied
        let cut = try Cut(from: &reader)
        guard mark.count <= Self.markBytesMax, cut.labels.count <= Self.labelsMax else {
            throw .invalid("size of a cut")
        }
        self.init(
            kind: kind, attempt: attempt, positions: cut.positions, labels: cut.labels,
            changes: changes,
            pause: .milliseconds(Int64(milliseconds)), mark: mark)
    }
}

/// Messages with their receivers, or with their senders. This node may be one of them.
typealias CutMail = [(node: NodeID, message: CutMessage)]
