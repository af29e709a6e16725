internal import Bytes
public import Commands
internal import RESP
internal import Store

/// Collects the commands that copy keys of a replayed group to a running cluster, for a standby and `skein restore --keys`.
///
/// Streams and documents travel as state, because no sequence of commands reaches every state of a stream: as a `ValueImage`
/// if the receiver trusts the sender, and otherwise as a payload of RESTORE, which it validates. Strings, collections and
/// filters consist of their elements, and `ReplicaUpdate` sends those.
///
/// A `ValueImage` is validated entry by entry and not as a whole, so a forged one could crash every replica. It would not suit
/// the other types: the order of elements depends on the cluster's hash seed, and one item changes seven pages of a filter.
public final class KeyTransfer {
    /// How much of a large value and of its edits the receiver has. It is void unless all commands were executed.
    public struct Position {
        fileprivate var export: ExportPosition?
        fileprivate var value: FrozenValue?
    }

    /// A replayed group has no other reader, and opening a key's log closes its earlier one with the same id.
    private static let logID: UInt64 = 1

    private var output = ReplyWriter()

    private let sendsImages: Bool
    private let keepsExpiries: Bool

    /// - Parameters:
    ///   - sendsImages: whether the receiver accepts SKEIN.LOAD from this sender.
    ///   - keepsExpiries: false makes the keys persistent.
    public init(sendsImages: Bool, keepsExpiries: Bool = true) {
        self.sendsImages = sendsImages
        self.keepsExpiries = keepsExpiries
    }

    public var byteCount: Int { output.bytes.count }

    /// Removes the commands, and returns them in RESP.
    public func take() -> [UInt8] {
        defer { output.bytes.truncate(to: 0) }
        return output.bytes.copyBytes()
    }

    /// Adds about 256 KB at most, unless one element, stream or document is larger. Returns false if the key needs another call.
    ///
    /// - Parameters:
    ///   - temporary: the name under which a large value is built.
    ///   - name: the key's name on the receiver, if it differs.
    ///   - position: as the key's last call left it. With nil the whole value is sent.
    public func add(
        _ key: [UInt8], in database: Int, of context: borrowing CommandContext,
        temporary: [UInt8], as name: [UInt8]? = nil, position: inout Position?
    ) -> Bool {
        let name = name ?? key
        defer { context.keyspace.dropTransientValues() }
        guard let handle = context.locateAlive(key, in: database) else {
            position = nil
            remove(name)
            return true
        }
        let bytes = context.keyspace.exportBytes(handle)
        let expiry = keepsExpiries ? context.keyspace.absoluteExpiry(of: handle) : 0
        if context.keyspace.kind(of: handle) == .string, bytes < ReplicaUpdate.followedBytesMin {
            position = nil
            set(name, to: handle, of: context.keyspace, expiry: expiry)
            return true
        }
        if sendsImages, context.keyspace.kind(of: handle).isComposite,
            context.keyspace.chunked(handle) == nil
        {
            let value = FrozenValue(handle, in: context.keyspace)
            load(value, since: position?.value, at: name, staging: temporary, expiry: expiry)
            position = bytes < ReplicaUpdate.followedBytesMin ? nil : Position(value: value)
            return true
        }
        var update = ReplicaUpdate(
            of: name, temporary: temporary, from: position?.export, elementBytesMax: .max)
        update.isForSkein = true
        update.expiry = expiry
        update.write(handle, in: context.keyspace, .newestRedis, newLog: Self.logID)
        // An interrupted attempt may have left a part behind.
        if position?.export?.isComplete != false, bytes > Feed.pageBytes { remove(temporary) }
        output.bytes.append(update.output.bytes.readable)
        position = update.position.map { Position(export: $0) }
        return update.position?.isComplete != false && !update.hasMoreEdits
    }

    private func load(
        _ value: FrozenValue, since old: FrozenValue?, at key: [UInt8], staging: [UInt8],
        expiry: Int64
    ) {
        var (last, staged) = ([UInt8](), Int64(0))
        let header = value.encode(since: old, pieceBytes: Feed.pageBytes) { piece in
            let previous = exchange(&last, with: piece.copied)
            guard !previous.isEmpty else { return }
            if staged == 0 { remove(staging) }
            staged += 1
            send("RPUSH", staging, previous)
        }
        send(
            "SKEIN.LOAD", key, staging, Array("\(staged)".utf8), Array("\(expiry)".utf8), header,
            last)
    }

    private func send(_ command: String, _ arguments: [UInt8]...) {
        output.array(1 + arguments.count)
        output.bulk(command)
        for argument in arguments { output.bulk(argument.span) }
    }

    private func remove(_ key: [UInt8]) { send("DEL", key) }

    /// Much cheaper than RESTORE, for both sides.
    private func set(
        _ key: [UInt8], to handle: KeyHandle, of keyspace: borrowing Keyspace, expiry: Int64
    ) {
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
