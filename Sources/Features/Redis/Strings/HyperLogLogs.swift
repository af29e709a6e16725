internal import Commands
internal import RDB
internal import RESP
internal import Store

/// The HyperLogLog commands.
enum HyperLogLogs {
    static func pfadd(_ context: inout CommandContext, _ request: borrowing Request) {
        guard var (log, isChanged) = context.hyperLogLogOrNew(request[1]) else { return }
        log.sparseBytesMax = context.keyspace.limits.hllSparseMaxBytes
        for position in 2..<request.count {
            guard let raised = log.add(request[position]) else { return context.damaged() }
            if raised { isChanged = true }
        }
        if isChanged { context.store(log, at: request[1]) }
        context.reply.integer(isChanged ? 1 : 0)
    }

    /// Unlike Redis this does not store the estimate in the key, because a read changes nothing.
    static func pfcount(_ context: inout CommandContext, _ request: borrowing Request) {
        if request.count == 2 {
            guard let handle = context.string(request[1], orElse: Missing.zero) else {
                return
            }
            let cached = context.keyspace.withBytes(of: handle) {
                HyperLogLogFormat.isValid($0) ? HyperLogLog.cachedCount($0) : nil
            }
            if let cached {
                return context.reply.integer(cached)
            }
        }
        guard let union = context.union(request) else { return }
        context.reply.integer(HyperLogLog.estimate(union.registers))
    }

    /// The result is dense if one of the sources is.
    static func pfmerge(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let union = context.union(request),
            var (log, _) = context.hyperLogLogOrNew(request[1])
        else { return }
        log.sparseBytesMax = context.keyspace.limits.hllSparseMaxBytes
        guard !union.isDense || log.makeDense() else { return context.damaged() }
        for (register, value) in union.registers.enumerated() where value > 0 {
            _ = log.raise(register, to: value)
        }
        guard context.mayStore(log.bytes.count, at: request[1]) else { return }
        context.store(log, at: request[1])
        context.reply.ok()
    }
}

extension CommandContext {
    /// A copy of a key's value, or an empty one if the key is missing. If it holds something else,
    /// writes the error reply and returns nil.
    fileprivate mutating func hyperLogLogOrNew(
        _ key: Span<UInt8>
    ) -> (log: HyperLogLog, isNew: Bool)? {
        switch find(key, .string) {
        case .refused: return nil
        case .missing: return (HyperLogLog(), true)
        case .found(let handle):
            guard mayLookAt(bytes: keyspace.string(handle).count) else { return nil }
            guard let log = keyspace.withBytes(of: handle, { HyperLogLog($0) }) else {
                notAHyperLogLog()
                return nil
            }
            return (log, false)
        }
    }

    /// The registers of all keys of the request, which may be missing. Writes the error reply and
    /// returns nil if one holds something else.
    fileprivate mutating func union(
        _ request: borrowing Request
    ) -> (registers: [UInt8], isDense: Bool)? {
        var registers = [UInt8](repeating: 0, count: HyperLogLog.registerCount)
        var isDense = false
        for position in 1..<request.count {
            let handle: KeyHandle
            switch find(request[position], .string) {
            case .missing: continue
            case .refused: return nil
            case .found(let found): handle = found
            }
            guard mayLookAt(bytes: registers.count) else { return nil }
            let isSound: Bool? = keyspace.withBytes(of: handle) {
                guard HyperLogLogFormat.isValid($0) else { return nil }
                isDense = isDense || HyperLogLog.isDense($0)
                return HyperLogLog.merge($0, into: &registers)
            }
            keyspace.dropTransientValues()
            guard let isSound else {
                notAHyperLogLog()
                return nil
            }
            guard isSound else {
                damaged()
                return nil
            }
        }
        return (registers, isDense)
    }

    fileprivate mutating func store(_ log: HyperLogLog, at key: Span<UInt8>) {
        var log = log
        log.invalidateCount()
        noteIfNew(key)
        keyspace.set(key, in: database, to: log.bytes.span, as: .raw, expiry: .keep)
        note(.string, "pfadd", key)
    }

    private mutating func notAHyperLogLog() {
        reply.error("WRONGTYPE Key is not a valid HyperLogLog string value.")
    }

    fileprivate mutating func damaged() {
        reply.error("INVALIDOBJ Corrupted HLL object detected")
    }
}
