internal import Access
internal import Bytes
internal import DequeModule
internal import NodeCore
internal import RESP

/// ACL LOG: the latest refusals of this node's clients, newest first.
struct DenialLog {
    struct Event: Equatable {
        /// `auth`, `command`, `key` or `channel`.
        let reason: String
        let site: CallSite
        let object, user: Word
    }

    private struct Entry {
        let event: Event
        let id: Int64
        /// In milliseconds since 1970.
        let createdAt: Int64
        var count: Int64 = 0
        var updatedAt: ClockReading
        var client = ""
    }

    private var entries = Deque<Entry>()
    private var nextID: Int64 = 0

    /// An event that equals one of the last ten, within a minute, only counts that one up.
    mutating func add(_ event: Event, client: String, limit: Int, now: ClockReading) {
        let known = entries.prefix(10).firstIndex {
            $0.event == event && now.boot - $0.updatedAt.boot < .seconds(60)
        }
        var entry =
            known.map { entries.remove(at: $0) }
            ?? Entry(event: event, id: nextID, createdAt: now.wall, updatedAt: now)
        if known == nil { nextID += 1 }
        entry.count += 1
        entry.updatedAt = now
        // The entry outlives the connection, whose name may have any length.
        entry.client = String(client.prefix(4096))
        entries.prepend(entry)
        entries.removeLast(max(0, entries.count - limit))
    }

    mutating func removeAll() { entries = [] }

    func write(_ limit: Int, now: Instant, to reply: inout ReplyWriter) {
        reply.array(min(limit, entries.count))
        for entry in entries.prefix(limit) {
            let event = entry.event
            reply.map(10)
            reply.field("count", integer: entry.count)
            for (name, value) in [
                ("reason", Array(event.reason.utf8)), ("context", Array(event.site.rawValue.utf8)),
                ("object", event.object),
                ("username", event.user),
            ] {
                reply.bulk(name)
                reply.bulk(value.span)
            }
            reply.bulk("age-seconds")
            reply.double(Double((now - entry.updatedAt.boot).milliseconds) / 1000)
            reply.field("client-info", entry.client)
            reply.field("entry-id", integer: entry.id)
            reply.field("timestamp-created", integer: entry.createdAt)
            reply.field("timestamp-last-updated", integer: entry.updatedAt.wall)
        }
    }
}
