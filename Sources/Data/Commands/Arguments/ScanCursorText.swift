internal import Bytes
public import Slots
internal import Store

extension CommandTable {
    /// Parses SCAN's cursor argument as Redis does, up to a zero byte; nil if it is invalid. The command itself writes
    /// the error reply.
    public static func scanCursor(_ text: Span<UInt8>) -> UInt64? {
        IntegerText.parseUnsigned(text.beforeZero)
    }
}

extension CommandSpec {
    /// The slot at which a cursor of SCAN or CLUSTERSCAN continues; some slot if the cursor is invalid.
    public func slot(ofCursor text: Span<UInt8>) -> HashSlot {
        guard keys.first == nil, let raw = CommandTable.scanCursor(text) else {
            return HashSlot.of(key: text)
        }
        return HashSlot(UInt16(min(ScanCursor(raw: raw).slot, HashSlot.count - 1)))
    }
}
