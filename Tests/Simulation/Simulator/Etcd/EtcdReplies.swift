internal import RESP

/// One version of a key; version 0 is its deletion.
struct EtcdPair: Equatable {
    var key: String
    var value: [UInt8] = []
    var create: Int64 = 0
    var mod: Int64 = 0
    var version: Int64 = 0
    var lease: Int64 = 0

    var reply: ParsedReply {
        .array(
            [.bulk(Array(key.utf8)), .bulk(value)]
                + [create, mod, version, lease].map(ParsedReply.integer))
    }
}

extension EtcdPair {
    init(_ reply: ParsedReply) {
        self.init(
            key: reply[0].string, value: reply[1].bytes ?? [], create: reply.integer(2),
            mod: reply.integer(3), version: reply.integer(4), lease: reply.integer(5))
    }
}

/// The reply of EVENTS or WAIT.
struct EtcdSlice {
    let next: EtcdCursor
    let oldest: Int64
    /// Each is a pair and its previous pair.
    let events: [ParsedReply]

    init(_ reply: ParsedReply) {
        next = EtcdCursor(revision: reply.integer(2), skip: Int(reply.integer(3)))
        oldest = reply.integer(4)
        events = reply[5].elements
    }
}

/// The errors that a well-formed request may get.
enum EtcdRefusal: String {
    case keyNotFound = "ETCD 3 etcdserver: key not found"
    case leaseNotFound = "ETCD 5 etcdserver: requested lease not found"
    case compacted = "ETCD 11 etcdserver: mvcc: required revision has been compacted"
    case future = "ETCD 11 etcdserver: mvcc: required revision is a future revision"

    var reply: ParsedReply { .error(rawValue) }
}

/// Lenient accessors: a reply of the wrong shape gives values that no check accepts.
extension ParsedReply {
    subscript(_ index: Int) -> ParsedReply { index < elements.count ? elements[index] : .null }

    func integer(_ index: Int) -> Int64 { self[index].number ?? Int64(Int32.min) }

    var string: String { String(decoding: bytes ?? [], as: UTF8.self) }
}
