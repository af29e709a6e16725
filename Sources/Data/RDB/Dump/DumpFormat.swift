internal import Bytes

/// The payload of DUMP and RESTORE, in the format of Redis's RDB files:
///
///     type 1 | value | RDB version 2 | CRC-64 of everything before 8
///
/// Numbers are little-endian, except in lengths. A length has 6 bits (`00`), 14 (`01`), or follows
/// in 32 (`0x80`) or 64 bits (`0x81`), big-endian. A string is a length and its bytes; instead of a
/// length, `11` announces an integer of 1, 2 or 4 bytes or a string compressed with LZF.
///
/// Written are the plain types, which every Redis since 4.0 can read whatever the size of the value. Only streams and
/// hashes with fields that expire need later ones. Read are all that Redis writes up to 8.8 and Valkey up to 9.1,
/// except modules and arrays.
public enum DumpFormat {
    /// The version of redis-server 7.0, whose types suffice for most values.
    static let version: UInt16 = 10
    /// The first version with the `active-time` of consumers: Redis 7.2.
    static let activityVersion: UInt16 = 11
    /// The first version with fields that expire: Redis 7.4.
    static let timedVersion: UInt16 = 12
    /// The first version with released entries of streams: Redis 8.8.
    static let releasedVersion: UInt16 = 14
    static let footerBytes = 10

    public enum ValueType: UInt8 {
        case string = 0
        case list = 1
        case set = 2
        /// Scores as text.
        case sortedSetOfTexts = 3
        case hash = 4
        /// Scores as eight bytes.
        case sortedSet = 5
        /// A module's id, and tagged fields.
        case module = 7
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
        /// Of Redis 8.6, with the ids of idempotent producers.
        case streamWithProducers = 26
        /// Of Redis 8.8, with pending entries that have no consumer (XNACK).
        case streamWithUnowned = 27

        /// Nil if the dialect has no such type, or Skein does not know it.
        init?(_ byte: UInt8, _ dialect: DumpDialect) {
            guard dialect != .valkey || byte <= Self.earlyTimedHash.rawValue else { return nil }
            self.init(rawValue: byte)
        }
    }

    /// The dialect of a payload that `verified` accepts; nil if its version is unknown.
    public static func dialect(of payload: Span<UInt8>) -> DumpDialect? {
        guard payload.count >= footerBytes else { return nil }
        let at = payload.count - footerBytes
        return DumpDialect(version: Int(payload[at]) | Int(payload[at + 1]) << 8)
    }

    /// The value in a payload, without type and footer, if its version and checksum are right.
    @_lifetime(copy payload)
    public static func verified(_ payload: Span<UInt8>) -> Span<UInt8>? {
        let end = payload.count - footerBytes
        guard dialect(of: payload) != nil else { return nil }
        var footer = ByteReader(payload.extracting(end + 2..<payload.count))
        guard let checksum = try? footer.read(UInt64.self),
            checksum == CRC64.checksum(payload.extracting(0..<end + 2))
        else { return nil }
        return payload.extracting(0..<end)
    }
}

/// Redis and Valkey share the RDB format up to version 11. From type 22 on they give the same numbers different meanings.
public enum DumpDialect: String, CaseIterable, Sendable {
    case redis, valkey
    /// Like `redis`, but streams keep their idempotent producers, released entries and active times. Only for writing.
    case newestRedis = "redis-8.8"

    /// The version of Valkey 9, which has left the numbers below to Redis.
    static let valkeyVersion: UInt16 = 80

    /// Nil for versions after those of Redis 8.8 and Valkey 9.1.
    init?(version: Int) {
        switch version {
        case 0...14: self = .redis
        case 80...81: self = .valkey
        default: return nil
        }
    }
}
