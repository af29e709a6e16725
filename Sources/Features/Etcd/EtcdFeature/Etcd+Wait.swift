internal import Bytes
public import CommandTasks
public import RESP
internal import Store
internal import Tenants

extension Etcd {
    static let waitMilliseconds: ClosedRange<Int64> = 0...3_600_000

    public static func condition(of request: Request) -> (any ReadCondition)? {
        guard (try? EtcdRequest(request)) != nil,
            let revision = request.integer(at: request.count - 4),
            let milliseconds = request.integer(at: request.count - 1)
        else { return nil }
        return AwaitedRevision(
            tenant: request[2].copied, revision: revision, timeout: .milliseconds(milliseconds))
    }
}

/// What `SKEIN.ETCD WAIT` waits for. The history has all events, so waking too early or too late loses none.
private struct AwaitedRevision: ReadCondition {
    let tenant: [UInt8]
    let revision: Int64
    let timeout: Interval

    func step(on keyspace: borrowing Keyspace) -> DeferredReadStep {
        let found = keyspace[TenantTable.self][tenant]
        guard found?.revision ?? 1 >= revision else { return .wait }
        // A lagging replica must not report an import that is over.
        return found?.phase == .serving ? .readLocally : .readLinearizably
    }

    var poll: [[UInt8]] { [Array("SKEIN.ETCD".utf8), Array("STATUS".utf8), tenant] }

    func isMet(by pollReply: ParsedReply) -> Bool {
        pollReply.elements.first?.number.map { $0 >= revision } ?? false
    }
}
