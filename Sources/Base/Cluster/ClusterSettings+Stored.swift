internal import Bytes

// The values of run-time directives that `skein config set` has stored for all nodes. They are one value among the settings, so
// that a change can also remove one of them.
extension ClusterSettings {
    /// The name of the stored directives among the settings.
    public static let storedKey = "stored-directives"
    /// The first cluster version whose nodes all apply the stored directives.
    public static let storedSince: UInt32 = 8

    /// The stored values, by the directives' main names.
    public var storedDirectives: [String: [UInt8]] {
        let bytes = values[Self.storedKey] ?? []
        var reader = ByteReader(bytes.span)
        return (try? Self.values(from: &reader)) ?? [:]
    }

    /// The values of a change that replaces all stored directives.
    public static func values(storing directives: [String: [UInt8]]) -> [String: [UInt8]] {
        var buffer = ByteBuffer()
        encode(directives, into: &buffer)
        return [storedKey: buffer.copyBytes()]
    }
}
