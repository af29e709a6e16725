internal import Bytes

/// The payload of DUMP and RESTORE, in the format of Redis's RDB files:
///
///     type 1 | value | RDB version 2 | CRC-64 of everything before 8
///
/// Numbers are little-endian, except in lengths. A length has 6 bits (`00`), 14 (`01`), or follows
/// in 32 (`0x80`) or 64 bits (`0x81`), big-endian. A string is a length and its bytes; instead of a
/// length, `11` announces an integer of 1, 2 or 4 bytes or a string compressed with LZF.
///
/// Written are the plain types, which every Redis since 4.0 can read whatever the size of the value,
/// and for hashes with fields that expire the type of Redis 7.4. Read are all that Redis writes up to
/// 8.4, except modules.
enum DumpFormat {
    /// The version of redis-server 7.0, whose types suffice for most values.
    static let version: UInt16 = 10
    /// The version of Redis 7.4 to 8.4. Payloads of later ones are refused, as there.
    static let newestVersion: UInt16 = 12
    static let footerBytes = 10

    enum ValueType: UInt8 {
        case string = 0
        case list = 1
        case set = 2
        /// Scores as text.
        case sortedSetOfTexts = 3
        case hash = 4
        /// Scores as eight bytes.
        case sortedSet = 5
        case listZiplist = 10
        case intset = 11
        case sortedSetZiplist = 12
        case hashZiplist = 13
        /// Several ziplists.
        case quicklist = 14
        case hashListpack = 16
        case sortedSetListpack = 17
        /// Several listpacks, and single long elements.
        case quicklistOfListpacks = 18
        case setListpack = 20
        /// Hashes with fields that expire. The first two are of release candidates of 7.4.
        case earlyTimedHash = 22
        case earlyTimedHashListpack = 23
        case timedHash = 24
        case timedHashListpack = 25
        /// Of Redis 5 and 6.
        case streamUncounted = 15
        case stream = 19
        /// Of Redis 7.2, which also keeps the time when a consumer last got something.
        case streamWithActivity = 21
    }

    /// The value in a payload, without type and footer, if its version and checksum are right.
    @_lifetime(copy payload)
    static func verified(_ payload: Span<UInt8>) -> Span<UInt8>? {
        let end = payload.count - footerBytes
        guard end >= 0 else { return nil }
        var footer = ByteReader(payload.extracting(end..<payload.count))
        guard let version = try? footer.read(UInt16.self), version <= newestVersion,
            let checksum = try? footer.read(UInt64.self),
            checksum == CRC64.checksum(payload.extracting(0..<end + 2))
        else { return nil }
        return payload.extracting(0..<end)
    }
}
