// The users can be larger than a log entry or a frame, so a change of large settings carries only the bytes of the users that
// differ. If even those are too many, as for ACL LOAD, a series of changes collects them in a draft, and the last one puts the
// draft in force. Each change of a series is a compare-and-set on the version that the one before it has produced. So no other
// change can come between them, and the users never change in part. Any other change discards the draft of an abandoned series.
//
// Compressing the users would not do: the password digests of 1,000 users alone are 32,000 incompressible bytes.

internal import Bytes

extension ClusterSettings {
    /// The name of the users among the settings. If it is absent, each node has the users of its own files.
    public static let usersKey = "users"
    /// The name of the bytes that an unfinished series of changes has collected.
    public static let usersDraftKey = "users-draft"
    static let usersKeys = [usersKey, usersDraftKey]
    /// Lets nobody in. No real table of users is encoded this way, because its lines spell out all flags.
    public static let pendingUsers = Array("default\toff".utf8)

    /// The first cluster version with `UsersEdit`, and with maps that exceed a frame.
    public static let largeUsersSince: UInt32 = 7
    /// The limit on the users from that version on. Every node writes them to its WAL with each change of the map.
    public static let usersBytesMax = 256 << 10

    /// One step of replacing a range of the encoded users.
    public struct UsersEdit: Equatable, Sendable {
        /// Fits one log entry beside `ClusterSettings.bytesMax` of other values.
        static let pieceBytesMax = 24_000

        /// The length of the draft that `piece` continues; 0 in the first step.
        let offset: Int
        let piece: [UInt8]
        /// In the last step, the range of the current users that the draft replaces.
        let replaced: Range<Int>?

        /// The value that this step sets; nil if the step does not match the settings.
        func result(in settings: ClusterSettings) -> (name: String, value: [UInt8])? {
            let draft = offset == 0 ? [] : settings.values[usersDraftKey] ?? []
            guard draft.count == offset else { return nil }
            guard let replaced else { return (usersDraftKey, draft + piece) }
            var users = settings.values[usersKey] ?? []
            guard replaced.upperBound <= users.count else { return nil }
            users.replaceSubrange(replaced, with: draft + piece)
            return (usersKey, users)
        }
    }

    /// The changes that set these values, to be applied in order. Only the last one has a visible effect.
    public func changes(setting new: [String: [UInt8]], token: () -> UInt64) -> [Change] {
        guard let users = new[Self.usersKey], !ClusterSettings(new).isSmall else {
            return [Change(base: version, token: token(), values: new)]
        }
        let old = values[Self.usersKey] ?? []
        let head = zip(old, users).prefix { $0 == $1 }.count
        let tail = zip(old[head...].reversed(), users[head...].reversed()).prefix { $0 == $1 }.count
        let inserted = users[head..<users.count - tail]
        let offsets = stride(from: 0, to: max(1, inserted.count), by: UsersEdit.pieceBytesMax)
        return offsets.enumerated().map { step, offset in
            let piece = Array(inserted.dropFirst(offset).prefix(UsersEdit.pieceBytesMax))
            let isLast = offset + piece.count == inserted.count
            return Change(
                base: version + UInt64(step), token: token(),
                values: isLast ? new.filter { $0.key != Self.usersKey } : [:],
                usersEdit: UsersEdit(
                    offset: offset, piece: piece, replaced: isLast ? head..<old.count - tail : nil))
        }
    }
}

extension ClusterSettings.UsersEdit {
    //   varint offset | varint length, piece | u8 whether it is the last step | if so: varint start, varint length of the range
    func encode(into buffer: inout ByteBuffer) {
        buffer.append(varint: UInt64(offset))
        buffer.append(lengthPrefixed: piece.span)
        buffer.append(UInt8(replaced == nil ? 0 : 1))
        guard let replaced else { return }
        buffer.append(varint: UInt64(replaced.lowerBound))
        buffer.append(varint: UInt64(replaced.count))
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        func length(_ reader: inout ByteReader) throws(DecodeError) -> Int {
            let length = try reader.readVarint()
            guard length <= ClusterSettings.usersBytesMax else {
                throw .invalid("edit of the users")
            }
            return Int(length)
        }
        offset = try length(&reader)
        piece = try reader.readLengthPrefixed().copied
        switch try reader.read() as UInt8 {
        case 0: replaced = nil
        case 1:
            let start = try length(&reader)
            replaced = start..<start + (try length(&reader))
        default: throw .invalid("edit of the users")
        }
    }
}
