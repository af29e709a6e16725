internal import Bytes
internal import Slots
internal import Store

// The cursors of CLUSTERSCAN: `0-{tag}-position`. Clients route them like keys, so the tag hashes to the cursor's slot.
// Valkey's first field identifies a node's order of keys. Here all nodes have the same order.
extension ScanCursor {
    /// For each slot, the least number whose digits hash to it.
    private static let tags: [Int32] = {
        var tags = [Int32](repeating: -1, count: HashSlot.count)
        var missing = tags.count
        var number: Int32 = 0
        while missing > 0 {
            let digits = Array(String(number).utf8)
            let slot = Int(HashSlot.of(key: digits.span).raw)
            if tags[slot] < 0 {
                tags[slot] = number
                missing -= 1
            }
            number += 1
        }
        return tags
    }()

    var tagged: String { "0-{\(Self.tags[slot])}-\(raw - ScanCursor(slot: slot).raw)" }

    /// Nil if the text has another form. A cursor that Skein did not return means the start of its slot.
    init?(tagged text: Span<UInt8>) {
        guard text.count <= 256 else { return nil }
        let fields = text.copied.split(
            separator: UInt8(ascii: "-"), omittingEmptySubsequences: false)
        guard fields.count == 3, fields[1].count > 2, fields[1].first == UInt8(ascii: "{"),
            fields[1].last == UInt8(ascii: "}")
        else { return nil }
        let digits = Array(fields[2])
        guard let position = IntegerText.parseUnsigned(digits.span) else { return nil }
        let first = ScanCursor(slot: Int(HashSlot.of(key: text).raw))
        let isOurs = fields[0].elementsEqual("0".utf8) && ScanCursor(raw: position).slot == 0
        self.init(raw: first.raw + (isOurs ? position : 0))
    }
}
