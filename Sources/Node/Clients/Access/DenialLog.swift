internal import Access
internal import Bytes
internal import DequeModule
internal import RESP

/// ACL LOG: the latest refusals of this node's clients, newest first.
struct DenialLog {
    struct Event: Equatable {
        /// `auth`, `command`, `key` or `channel`.
        let reason: String
        /// `toplevel`, `multi` or `lua`.
        let context: String
        let object, user: Word
    }

    private var entries = Deque<(event: Event, count: Int, at: Instant, client: String)>()

    /// An event that equals one of the last ten, within a minute, only counts that one up.
    mutating func add(_ event: Event, client: String, limit: Int, now: Instant) {
        let known = entries.prefix(10).firstIndex {
            $0.event == event && now - $0.at < .seconds(60)
        }
        let count = known.map { entries.remove(at: $0).count } ?? 0
        entries.prepend((event, count + 1, now, client))
        entries.removeLast(max(0, entries.count - limit))
    }

    mutating func removeAll() { entries = [] }

    func write(_ limit: Int, now: Instant, to reply: inout ReplyWriter) {
        reply.array(min(limit, entries.count))
        for (event, count, at, client) in entries.prefix(limit) {
            reply.map(7)
            reply.bulk("count")
            reply.integer(Int64(count))
            for (name, value) in [
                ("reason", Array(event.reason.utf8)), ("context", Array(event.context.utf8)),
                ("object", event.object),
                ("username", event.user),
            ] {
                reply.bulk(name)
                reply.bulk(value.span)
            }
            reply.bulk("age-seconds")
            reply.double(Double((now - at).milliseconds) / 1000)
            reply.bulk("client-info")
            reply.bulk(client)
        }
    }
}
