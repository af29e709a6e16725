internal import Foundation
internal import Protos
internal import Skein
internal import SwiftProtobuf

/// One change of a key. It is encoded when a watcher first needs it, and then shared by all.
final class Change {
    let key: Key
    let revision: Int64
    let isDeletion: Bool
    /// About the size of its encoding.
    let bytes: Int
    private let pair: Fields
    private let previous: Fields?
    private var encodings: (plain: [UInt8]?, withPrevious: [UInt8]?)

    init(_ event: Fields) throws {
        pair = try event.array(0)
        previous = event[1].array == nil ? nil : try event.array(1)
        key = try pair.bytes(0)
        revision = try pair.integer(3)
        isDeletion = try pair.integer(4) == 0
        func size(_ pair: Fields) throws -> Int {
            try pair.bytes(0).count + pair.bytes(1).count + 16
        }
        bytes = try size(pair) + (previous.map(size) ?? 0)
    }

    /// A `WatchResponse` with nothing but this event.
    func encoded(withPrevious: Bool) throws -> [UInt8] {
        if let known = withPrevious ? encodings.withPrevious : encodings.plain { return known }
        var event = WatchEvent()
        event.type = isDeletion ? .delete : .put
        event.kv = try KeyValue(pair)
        if withPrevious, let previous { event.prevKv = try KeyValue(previous) }
        var response = WatchResponse()
        response.events = [event]
        let encoding: [UInt8] = try response.serializedBytes(partial: true)
        if withPrevious { encodings.withPrevious = encoding } else { encodings.plain = encoding }
        return encoding
    }
}

/// A position in the history of some keys. It reads slices, and yields only whole revisions.
struct HistoryCursor {
    enum Step {
        /// All changes since the previous step, up to and with this revision.
        case changes([Change], through: Int64)
        case compacted(oldest: Int64)
    }

    let keys: KeySet
    let withPrevious: Bool
    private(set) var revision: Int64
    private(set) var skip: Int64 = 0
    /// What has been read of `revision`.
    private var partial: [Change] = []
    private(set) var partialBytes = 0

    init(_ keys: KeySet, from revision: Int64, withPrevious: Bool) {
        self.keys = keys
        self.revision = revision
        self.withPrevious = withPrevious
    }

    /// - Parameter subcommand: EVENTS or WAIT.
    func command(_ subcommand: String, _ tenant: Tenant) -> NodeCommand {
        var command = tenant.command(subcommand)
        command.add(within: keys)
        command.add(revision)
        command.add(skip)
        command.add(withPrevious ? "p" : "")
        return command
    }

    mutating func advance(_ reply: Fields) throws -> Step {
        let oldest = try reply.integer(4)
        guard revision >= oldest else { return .compacted(oldest: oldest) }
        let next = try reply.integer(2)
        // A replica that is behind the cursor has nothing to add.
        guard next >= revision else { return .changes([], through: revision - 1) }
        var whole: [Change] = []
        if next > revision { (whole, partial, partialBytes) = (partial, [], 0) }
        for event in try reply.rows(5) {
            let change = try Change(event)
            if change.revision < next {
                whole.append(change)
            } else {
                partial.append(change)
                partialBytes += change.bytes
            }
        }
        (revision, skip) = (next, try reply.integer(3))
        return .changes(whole, through: next - 1)
    }
}
