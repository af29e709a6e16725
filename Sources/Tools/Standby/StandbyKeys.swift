import Bytes
import Commands
internal import Migration
internal import RDB
import RESP
import Replication
internal import Restoration
internal import Slots
import Store
internal import ToolSupport

/// Makes a standby's keys equal to those of replayed groups. It sends their present state, and of large values only the edits.
final class StandbyKeys {
    private typealias Key = (slot: Int, name: [UInt8])

    /// After a failover, so many keys are sent again at most.
    private static let batchKeys = 16_384
    private static let scanKeys = 4096
    /// A batch that loses its connection so often is reported as an error.
    private static let disconnectsMax = 3

    /// For each slot, a name in it under which large values are built. A RENAME between groups would copy the value.
    private static let temporaryNames: [[UInt8]] = {
        var names = [[UInt8]](repeating: [], count: HashSlot.count)
        var (missing, number) = (names.count, 0)
        while missing > 0 {
            let key = located(Array("skein:partial:\(number)".utf8))
            number += 1
            guard names[key.slot].isEmpty else { continue }
            names[key.slot] = key.name
            missing -= 1
        }
        return names
    }()

    /// What `write` will send. It keeps whatever fails.
    let changes = ChangedKeys()

    private let target: ImportTarget
    /// The replayed group of each slot.
    private var groups: [OfflineState] = []
    /// Of the large values, by database and name.
    private var positions = [[[UInt8]: KeyTransfer.Position]](
        repeating: [:], count: Keyspace.databaseCount)
    /// A failed `write` or an earlier follower may have left half a value under a temporary name.
    private var mayHavePartialValues = true

    init(_ target: ImportTarget) { self.target = target }

    /// - Parameter replayed: groups that own all slots between them.
    func write(from replayed: [OfflineState]) throws {
        groups = replayed.sorted { $0.slots?.first.raw ?? 0 < $1.slots?.first.raw ?? 0 }.flatMap {
            repeatElement($0, count: $0.slots?.count ?? 0)
        }
        let removesPartialValues = exchange(&mayHavePartialValues, with: true)
        for database in 0..<Keyspace.databaseCount {
            switch changes[database] {
            case .keys(let names):
                var keys = names.map(Self.located)
                if removesPartialValues {
                    keys += Set(keys.map { $0.slot }).map { ($0, Self.temporaryNames[$0]) }
                }
                try write(keys, in: database)
            case .flushed:
                try target.perform([words("FLUSHDB")], in: database)
                try writeAll(of: replayed, in: database)
            case .unknown:
                try removeSurplus(in: database)
                try writeAll(of: replayed, in: database)
            }
            changes.clear(database)
        }
        mayHavePartialValues = false
    }

    private static func located(_ name: [UInt8]) -> Key {
        (Int(HashSlot.of(key: name.span).raw), name)
    }

    // MARK: Whole databases

    /// Slower than a flush, but readers keep the keys that stay.
    private func removeSurplus(in database: Int) throws {
        var cursor = words("0")
        repeat {
            let command = words("SCAN") + cursor + words("COUNT", "\(Self.scanKeys)")
            let page = try target.perform([command], in: database)[0].elements
            guard page.count == 2, let next = page[0].bytes else {
                throw ImportTarget.Refusal(description: "the cluster's reply to SCAN is malformed")
            }
            let surplus = page[1].elements.compactMap(\.bytes).map(Self.located).filter { key in
                let name = key.name
                return groups[key.slot].withContext {
                    $0.keyspace.locate(name.span, in: database) == nil
                }
            }
            try write(surplus, in: database)
            cursor = [next]
        } while cursor != words("0")
    }

    private func writeAll(of replayed: [OfflineState], in database: Int) throws {
        positions[database] = [:]
        for group in replayed {
            var cursor: ScanCursor? = .start
            while let start = cursor {
                var keys: [Key] = []
                cursor = group.withContext { context in
                    let next = context.keyspace.scan(
                        from: start, in: database, atLeast: Self.batchKeys
                    ) { keys.append(Self.located(context.keyspace.key(of: $0).copied)) }
                    return context.keyspace.goesOn(next) ? next : nil
                }
                try write(keys, in: database)
            }
        }
    }

    // MARK: Single keys

    private func write(_ keys: [Key], in database: Int) throws {
        // A pipeline is fastest while it stays in one group.
        let sorted = keys.sorted { $0.slot < $1.slot }
        for start in stride(from: 0, to: sorted.count, by: Self.batchKeys) {
            let batch = sorted[start...].prefix(Self.batchKeys)
            do { try write(batch: batch, in: database) } catch {
                target.abandonConnection()
                throw error
            }
        }
    }

    /// The follower exits with its node, so repeated disconnects are not an outage: the node enforces a limit.
    private func write(batch: ArraySlice<Key>, in database: Int) throws {
        var disconnects = 0
        try target.retrying { node in
            do {
                try send(batch, in: database, through: node)
            } catch let error as ConnectionError where error.isDisconnect {
                disconnects += 1
                guard disconnects >= Self.disconnectsMax else { throw error }
                throw ImportTarget.Refusal(
                    description:
                        "the node keeps disconnecting the follower; its client-query-buffer-limit or maxmemory-clients may be too low: see client-closed in its log"
                )
            }
        }
    }

    /// Edits cannot be repeated. So positions are put back only after success, and another attempt sends whole values.
    private func send(_ keys: ArraySlice<Key>, in database: Int, through node: NodeConnection)
        throws
    {
        try node.call(["SELECT", "\(database)"])
        let pipeline = TransferPipeline(to: node, KeyTransfer(sendsImages: true))
        var reached: [[UInt8]: KeyTransfer.Position] = [:]
        for key in keys {
            var position = positions[database].removeValue(forKey: key.name)
            var isDone = groups[key.slot].withContext {
                pipeline.addString(key.name, slot: key.slot, in: database, of: $0.keyspace)
            }
            if isDone { position = nil }
            try pipeline.sendIfFull()
            while !isDone {
                isDone = groups[key.slot].withContext {
                    pipeline.commands.add(
                        key.name, in: database, of: $0, temporary: Self.temporaryNames[key.slot],
                        position: &position)
                }
                try pipeline.sendIfFull()
            }
            if let position { reached[key.name] = position }
        }
        try pipeline.finish()
        positions[database].merge(reached) { $1 }
    }
}
