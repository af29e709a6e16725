/// The rules for names, which make them safe as paths and in URLs. They are ASCII, so strings compare like their bytes.
public enum ObjectName {
    public static func isValid(_ name: String) -> Bool {
        name.utf8.count <= 512
            && name.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
                .allSatisfy {
                    !$0.isEmpty && $0.first != UInt8(ascii: ".") && $0.allSatisfy(allows)
                }
    }

    /// Whether a segment may contain this byte.
    public static func allows(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "a"..."z", "A"..."Z", "0"..."9", ".", "_", "-": true
        default: false
        }
    }

    static func random() -> String { String(UInt64.random(in: 0...UInt64.max), radix: 16) }
}
