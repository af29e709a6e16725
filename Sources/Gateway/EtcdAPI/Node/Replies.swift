internal import Foundation
internal import Protos
internal import RPC
internal import Skein

/// The elements of an array in a reply. Throws where they are not as `docs/developing/etcd-commands.md` says.
struct Fields {
    let all: [Reply]

    init(_ reply: Reply) throws { all = try Self.expect(reply.array) }

    subscript(index: Int) -> Reply { index < all.count ? all[index] : .null }

    func integer(_ index: Int) throws -> Int64 { try Self.expect(self[index].integer) }
    func unsigned(_ index: Int) throws -> UInt64 { UInt64(bitPattern: try integer(index)) }
    func bytes(_ index: Int) throws -> [UInt8] { try Self.expect(self[index].bytes) }
    func text(_ index: Int) throws -> String { try Self.expect(self[index].string) }
    func array(_ index: Int) throws -> Fields { try Fields(self[index]) }

    /// An array of arrays.
    func rows(_ index: Int) throws -> [Fields] { try array(index).all.map(Fields.init) }

    /// In the reply to a transaction, the result of the first operation.
    func firstResult() throws -> Fields { try array(2).array(1).array(0) }

    /// The integer that follows a name.
    func integer(named name: String) throws -> Int64 {
        try integer(Self.expect(all.firstIndex(of: .bytes(Array(name.utf8)))) + 1)
    }

    private static func expect<Value>(_ value: Value?) throws -> Value {
        guard let value else { throw Status.unexpectedReply }
        return value
    }
}

extension KeyValue {
    init(_ pair: Fields) throws {
        self.init()
        key = Data(try pair.bytes(0))
        value = Data(try pair.bytes(1))
        createRevision = try pair.integer(2)
        modRevision = try pair.integer(3)
        version = try pair.integer(4)
        lease = try pair.integer(5)
    }
}

extension PutResponse {
    init(_ result: Fields) throws {
        self.init()
        header.revision = try result.integer(0)
        if result[1].array != nil { prevKv = try KeyValue(result.array(1)) }
    }
}

/// The reply to RIGHTS.
struct Rights: Equatable {
    let readable, writable: KeySet

    init(_ reply: Fields) throws {
        func keys(_ bounds: Fields) throws -> KeySet {
            KeySet(
                try stride(from: 0, to: bounds.all.count, by: 2).map {
                    KeyRange(key: try bounds.bytes($0), end: try bounds.bytes($0 + 1))
                })
        }
        readable = try keys(reply.array(0))
        writable = try keys(reply.array(1))
    }
}
