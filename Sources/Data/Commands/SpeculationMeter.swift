internal import Bytes
internal import RESP
internal import Store

/// Bounds the temporary memory of speculative execution: of scripts, of a MULTI that may be refused, and of the prepare
/// step of a cross-group transaction.
///
/// To be able to roll back, the keyspace copies each tree leaf before its first change. So a few scattered writes can
/// double a large collection. Replicas must refuse the same commands, and their trees differ in shape, so the copies are
/// estimated: one leaf per changed element, and no more than the collection's logical size. Measuring that walks the
/// collection, so it is done only once half of the allowance is used.
public struct SpeculationMeter: Sendable {
    /// Estimated bytes of copies.
    fileprivate var copiedBytes = 0
    /// By key, the logical bytes that are not counted as copied yet.
    fileprivate var uncopiedBytes: [[UInt8]: Int] = [:]
    /// Bytes that scripts have stored. Once a script has written, `maxmemory` no longer stops it.
    fileprivate var storedBytes = 0

    /// A leaf in each of a sorted set's two trees.
    fileprivate static let bytesPerElement = 8 << 10
    /// Allowed even when the keys must not grow, so that deletions succeed.
    fileprivate static let copiedBytesMin = 16 << 20

    public init() {}

    /// Gives the next command of a batch its own allowance of copies.
    public mutating func beginCommand() {
        copiedBytes = 0
        if !uncopiedBytes.isEmpty { uncopiedBytes = [:] }
    }
}

extension CommandContext {
    /// Charges a write that is about to run speculatively. If it is refused, this writes the error reply.
    mutating func maySpeculate(_ spec: CommandSpec, _ request: borrowing Request) -> Bool {
        guard allocation.availableWithReserve < .max else { return true }
        if isInScript, spec.flags.contains(.denyoom) {
            allocation.speculation.storedBytes += request.argumentBytes
            guard allocation.speculation.storedBytes <= allocation.availableWithReserve else {
                allocation.speculation.storedBytes -= request.argumentBytes
                refuseAllocation()
                return false
            }
        }
        // Variadic commands name their elements, and change only their first key in place.
        return request.count < 2 || mayChange(request.count - 2, ofKey: request[1])
    }

    /// Charges a write for changing so many elements of a collection, wherever they are. If it is refused, this writes
    /// the error reply, and the command must end without having changed anything. Handles stay valid.
    ///
    /// - Parameter elements: evaluated only during speculative execution.
    public mutating func mayChange(_ elements: @autoclosure () -> Int, ofKey key: Span<UInt8>)
        -> Bool
    {
        guard keyspace.isSpeculating, allocation.available < .max else { return true }
        var bytes = elements() * SpeculationMeter.bytesPerElement
        if allocation.speculation.copiedBytes + bytes > copyAllowance / 2 {
            let name = key.copied
            var uncopied = allocation.speculation.uncopiedBytes[name] ?? 0
            if allocation.speculation.uncopiedBytes[name] == nil,
                let handle = keyspace.locate(key, in: database),
                keyspace.kind(of: handle) != .string
            {
                uncopied = keyspace.logicalBytes(handle)
            }
            bytes = min(bytes, uncopied)
            allocation.speculation.uncopiedBytes[name] = uncopied - bytes
        }
        return mayCopy(bytes)
    }

    /// Charges for replacing a value of this many logical bytes, which must be kept in memory until the rollback.
    mutating func mayKeepForRollback(_ bytes: Int, ofKey key: Span<UInt8>) -> Bool {
        guard keyspace.isSpeculating, allocation.available < .max else { return true }
        return mayCopy(
            allocation.speculation.uncopiedBytes.updateValue(0, forKey: key.copied) ?? bytes)
    }

    private var copyAllowance: Int { max(allocation.available, SpeculationMeter.copiedBytesMin) }

    private mutating func mayCopy(_ bytes: Int) -> Bool {
        guard allocation.speculation.copiedBytes + bytes <= copyAllowance else {
            refuseAllocation()
            return false
        }
        allocation.speculation.copiedBytes += bytes
        return true
    }
}
