internal import Cryptography
internal import UV

/// A file of 256-bit keys, one per line as 64 hexadecimal digits: `cluster-secret-file` and `encryption-key-file`. The first
/// key is used, and all are accepted, so that a key can be replaced one node at a time.
public struct KeyFile: Equatable, Sendable {
    private static let keysMax = 8

    /// Never empty.
    public private(set) var keys: [[UInt8]]

    /// One new random key.
    public init() { keys = [secureRandomBytes(Digest.byteCount)] }

    /// Throws if the file cannot be read, or holds anything but keys, comments and empty lines.
    public init(reading path: String) throws(NodeStartError) {
        let text: String
        do { text = try TextFile.read(path) } catch { throw NodeStartError(error) }
        keys = []
        for line in text.split(whereSeparator: \.isNewline) where !line.hasPrefix("#") {
            for word in line.split(whereSeparator: \.isWhitespace) {
                // A password would be open to offline guessing by anybody who has seen one handshake.
                guard let key = [UInt8](hexadecimal: word), key.count == Digest.byteCount else {
                    throw NodeStartError(
                        "\(path): a key has 64 hexadecimal digits; 'skein secret new' makes one")
                }
                keys.append(key)
            }
        }
        guard 1...Self.keysMax ~= keys.count else {
            throw NodeStartError(
                "\(path) must hold 1 to \(Self.keysMax) keys; 'skein secret new' makes one")
        }
    }

    /// Nil if `path` is empty.
    public init?(named path: String) throws(NodeStartError) {
        guard !path.isEmpty else { return nil }
        try self.init(reading: path)
    }

    /// A public name for a key: 16 hexadecimal digits that tell nothing about it.
    public static func fingerprint(of key: [UInt8]) -> String {
        Array(Digest.derive("fingerprint", from: key).prefix(8)).hexadecimal
    }

    /// The password of `HostSecrets.operatorUser` that goes with a cluster secret.
    public static func operatorToken(of key: [UInt8]) -> String {
        Digest.derive("operator token", from: key).hexadecimal
    }

    /// Accepts a new random key besides the others. False if the file is full.
    public mutating func add() -> Bool {
        guard keys.count < Self.keysMax else { return false }
        keys += KeyFile().keys
        return true
    }

    /// Uses the last key from now on.
    public mutating func promote() { keys.insert(keys.removeLast(), at: 0) }

    /// Keeps only the key in use.
    public mutating func retire() { keys = [keys[0]] }

    public var text: String { keys.map { $0.hexadecimal + "\n" }.joined() }

    /// Replaces the file atomically and durably. A new one can be read only by its owner.
    public func write(to path: String) throws(FileError) {
        try TextFile.replace(path, with: Array(text.utf8))
    }
}
