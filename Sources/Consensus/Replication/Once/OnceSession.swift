internal import Bytes

/// A client session of SKEIN.ONCE, as encoded in its id:
///
///     <group> - <number> - <window> - <owner> - <seal>      1-1700000000000001-64-933351105-9f86d081884c7d65
///
/// The log of group `group` assigned `number` (`ClientSessions.open`), so session ids are unique.
/// The seal is a hash of the rest, keyed with the cluster's secret seed. By the seal, groups that
/// have never seen a session know that it was really opened. And nobody can forge a number that
/// looks newer than all future sessions.
public struct OnceSession: Hashable {
    /// The group that opened the session.
    var group: UInt32
    var number: UInt64
    /// How many requests may be outstanding.
    var window: Int
    /// Stands for the user who opened it; 0 for none. Sessions are evicted by owner.
    var owner: UInt32

    /// Its owner and the group that opened it, as the key of `ClientSessions.horizons`.
    var origin: UInt64 { UInt64(owner) << 32 | UInt64(group) }

    /// Longest id.
    public static let bytesMax = 64
    /// The window if the client does not ask for another one.
    static let windowDefault = 64
    static let windowMax = 1024

    private static let domain: StaticString = "SKEIN.ONCE"

    private func seal(_ key: SipHash) -> UInt64 {
        var bytes = ByteBuffer(minimumCapacity: 32)
        bytes.append(Self.domain)
        bytes.append(littleEndian: group)
        bytes.append(littleEndian: number)
        bytes.append(littleEndian: UInt32(window))
        bytes.append(littleEndian: owner)
        return key.hash(bytes.readable)
    }

    /// Appends the id.
    func write(_ key: SipHash, into bytes: inout ByteBuffer) {
        bytes.append(decimal: Int64(group))
        bytes.append(UInt8(ascii: "-"))
        bytes.append(decimal: Int64(number))
        bytes.append(UInt8(ascii: "-"))
        bytes.append(decimal: Int64(window))
        bytes.append(UInt8(ascii: "-"))
        bytes.append(decimal: Int64(owner))
        bytes.append(UInt8(ascii: "-"))
        bytes.append(hexadecimal: seal(key))
    }

    init(group: UInt32, number: UInt64, window: Int, owner: UInt32 = 0) {
        invariant(number <= UInt64(Int64.max), "a session's number is too large")
        self.group = group
        self.number = number
        self.window = window
        self.owner = owner
    }

    /// Parses an id; nil if this cluster did not issue it. Each id has exactly one valid spelling.
    init?(_ id: Span<UInt8>, _ key: SipHash) {
        guard id.count <= Self.bytesMax else { return nil }
        var at = 0
        guard let group = Self.number(id, &at).flatMap({ UInt32(exactly: $0) }),
            let number = Self.number(id, &at).flatMap({ UInt64(exactly: $0) }),
            let window = Self.number(id, &at), window >= 1, window <= Int64(Self.windowMax),
            let owner = Self.number(id, &at).flatMap({ UInt32(exactly: $0) })
        else { return nil }
        self.init(group: group, number: number, window: Int(window), owner: owner)
        var expected = ByteBuffer(minimumCapacity: Self.bytesMax)
        write(key, into: &expected)
        guard expected.count == id.count else { return nil }
        for i in 0..<id.count where expected.readable[i] != id[i] { return nil }
    }

    /// Reads the number at `at`, and skips the dash after it.
    private static func number(_ id: Span<UInt8>, _ at: inout Int) -> Int64? {
        let start = at
        while at < id.count, id[at] != UInt8(ascii: "-") { at += 1 }
        guard at < id.count else { return nil }
        defer { at += 1 }
        return IntegerText.parse(id.extracting(start..<at)).flatMap { $0 >= 0 ? $0 : nil }
    }
}
