public import Bytes
public import RESP
internal import Store

/// The condition that EXEC carries for each WATCH: nobody has changed the keys since.
///
/// It is logged in front of a transaction's commands as `WATCH mark key [key ...]`.
public struct WatchMark: Equatable, Sendable {
    /// The term of the leader that served WATCH. Only that leader can tell.
    public var term: UInt64
    /// The last entry that the client is sure to see in its later reads.
    public var index: UInt64
    /// When the first of the keys or a field of them expires, in milliseconds of log time; `.max` if
    /// none does.
    public var dueAt: Int64
    /// The database of the keys.
    public var database = 0
    /// Whether one of the keys exists. Otherwise a flush does not change them.
    public var anyKeyExists = true

    public init(term: UInt64, index: UInt64, dueAt: Int64 = .max) {
        self.term = term
        self.index = index
        self.dueAt = dueAt
    }

    static let encodedBytes = 26

    /// The mark of a logged WATCH; nil if the request is another command.
    public init?(of request: Request) {
        guard request.matches(0, "watch"), request.count > 1,
            request[1].count == Self.encodedBytes
        else { return nil }
        var reader = ByteReader(request[1])
        guard let term: UInt64 = try? reader.read(), let index: UInt64 = try? reader.read(),
            let dueAt: Int64 = try? reader.read()
        else { return nil }
        self.init(term: term, index: index, dueAt: dueAt)
        database = Int(request[1][24])
        anyKeyExists = request[1][25] != 0
        guard database < Keyspace.databaseCount else { return nil }
    }

    /// The position of the first key in a logged WATCH.
    public static let firstKey = 2

    /// Encodes what is logged for a client's WATCH with this mark.
    public func encode(_ request: borrowing Request, into bytes: inout ByteBuffer) {
        bytes.append(varint: UInt64(request.count + 1))
        bytes.append(lengthPrefixed: request[0])
        bytes.append(varint: UInt64(Self.encodedBytes))
        bytes.append(littleEndian: term)
        bytes.append(littleEndian: index)
        bytes.append(littleEndian: dueAt)
        bytes.append(UInt8(database))
        bytes.append(UInt8(anyKeyExists ? 1 : 0))
        for position in 1..<request.count { bytes.append(lengthPrefixed: request[position]) }
    }
}
