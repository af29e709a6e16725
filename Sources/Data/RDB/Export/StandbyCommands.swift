internal import Bytes
public import Commands
internal import RESP
internal import Store

/// Collects the commands that bring keys of a standby up to date with a replayed group. See `ReplicaUpdate`.
public final class StandbyCommands {
    /// How much of a large value and of its edits the standby has. It is void unless all commands were executed.
    public struct Position {
        fileprivate let export: ExportPosition
    }

    /// A replayed group has no other reader, and opening a key's log closes its earlier one with the same id.
    private static let logID: UInt64 = 1

    private var output = ReplyWriter()

    public init() {}

    public var byteCount: Int { output.bytes.count }

    /// Removes the commands, and returns them in RESP.
    public func take() -> [UInt8] {
        defer { output.bytes.truncate(to: 0) }
        return output.bytes.copyBytes()
    }

    /// Adds about 256 KB at most, unless one element or document is larger. Returns false if the key needs another call.
    ///
    /// - Parameters:
    ///   - temporary: the name under which a large value is built.
    ///   - position: as the key's last call left it. With nil the whole value is sent.
    public func add(
        _ key: [UInt8], in database: Int, of context: borrowing CommandContext,
        temporary: [UInt8], position: inout Position?
    ) -> Bool {
        defer { context.keyspace.dropTransientValues() }
        guard let handle = context.locateAlive(key, in: database) else {
            position = nil
            remove(key)
            return true
        }
        let bytes = context.keyspace.exportBytes(handle)
        if context.keyspace.kind(of: handle) == .string, bytes < ReplicaUpdate.followedBytesMin {
            position = nil
            set(key, to: handle, of: context.keyspace)
            return true
        }
        var update = ReplicaUpdate(
            of: key, temporary: temporary, from: position?.export, elementBytesMax: .max)
        update.dividesDocuments = true
        update.write(handle, in: context.keyspace, .newestRedis, newLog: Self.logID)
        // An interrupted attempt may have left a part behind.
        if position?.export.isComplete != false, bytes > Feed.pageBytes { remove(temporary) }
        output.bytes.append(update.output.bytes.readable)
        position = update.position.map { Position(export: $0) }
        return update.position?.isComplete != false && !update.hasMoreEdits
    }

    private func remove(_ key: [UInt8]) {
        output.array(2)
        output.bulk("DEL")
        output.bulk(key.span)
    }

    /// Much cheaper than RESTORE, for both sides.
    private func set(_ key: [UInt8], to handle: KeyHandle, of keyspace: borrowing Keyspace) {
        let expiry = keyspace.absoluteExpiry(of: handle)
        output.array(expiry == 0 ? 3 : 5)
        output.bulk("SET")
        output.bulk(key.span)
        keyspace.withBytes(of: handle) { output.bulk($0) }
        guard expiry != 0 else { return }
        output.bulk("PXAT")
        output.bulk(decimal: expiry)
    }
}

extension CommandContext {
    fileprivate func locateAlive(_ key: [UInt8], in database: Int) -> KeyHandle? {
        guard let handle = keyspace.locate(key.span, in: database), !keyspace.isDead(handle) else {
            return nil
        }
        return handle
    }
}
