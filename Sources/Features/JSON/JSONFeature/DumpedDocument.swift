public import Bytes
public import JSONStore
public import RDB
public import Store

/// RedisJSON saves a document as one string: JSON in version 3, which all servers read, and CBOR in version 4.
extension JSONDocument: TextualValue {
    private static let module = ModuleID("ReJSON-RL", version: 3)

    // These keep RESTORE to about a second, yet admit every document of 4 MiB, which an import sends whole.
    private static let bytesPerElement = 8
    private static let elementsPerToken = 3
    private static let elementsPerMember = 24

    public static var dumpType: DumpFormat.ValueType { .module }

    public static func recognizes(_ type: DumpFormat.ValueType, _ reader: DumpReader) -> Bool {
        module.begins(type, reader, versions: 3...4)
    }

    public init(_ reader: inout DumpReader, _: DumpFormat.ValueType) throws(DecodeError) {
        var builder = JSONBuilder()
        try Self.read(&reader, into: &builder)
        self.init(copying: builder.root)
        extendLifetime(builder)
        guard byteCount <= JSONWorkspace.documentBytesMax else { throw DumpReader.refusedText }
    }

    private static func read(_ reader: inout DumpReader, into builder: inout JSONBuilder)
        throws(DecodeError)
    {
        let isText = try reader.readModuleID() == module
        var bytes = ByteBuffer()
        try reader.expect(.string)
        try charge(reader.nextStringBytes() / bytesPerElement, &reader)
        try reader.readString(into: &bytes)
        try reader.expect(.end)
        let tokensMax = reader.elementsLeft / elementsPerToken
        let bytesMax = JSONWorkspace.documentBytesMax
        var budget = ParseBudget(
            tokensMax: tokensMax, bytesMax: min(reader.expansionMax, bytesMax))
        let parsed: Void? =
            isText
            ? try? JSONParser.parse(bytes.readable, into: &builder, budget: &budget)
            : try? CBORParser.parse(bytes.readable, into: &builder, budget: &budget)
        try charge((tokensMax - budget.tokensLeft) * elementsPerToken, &reader)
        if budget.isOutOfBytes, reader.expansionMax < bytesMax { throw DumpReader.tooExpanded }
        guard parsed != nil else { throw DumpReader.refusedText }
        let size = builder.root.size()
        try charge(size.indexedMembers * elementsPerMember, &reader)
        guard size.storedBytes <= reader.expansionMax else { throw DumpReader.tooExpanded }
    }

    private static func charge(_ elements: Int, _ reader: inout DumpReader) throws(DecodeError) {
        do { try reader.countElements(elements) } catch { throw DumpReader.tooMuchText }
    }

    public func dump(to writer: inout DumpWriter, bytesMax _: Int) {
        var text = ByteBuffer()
        var printer = JSONPrinter()
        printer.print(root, to: &text)
        writer.append(module: Self.module)
        writer.append(tag: .string)
        writer.append(text.readable)
        writer.append(tag: .end)
    }

    public func feedContent(into digest: inout StateHash) { root.feedContent(into: &digest) }

    /// Unlike a copy, a dump visits each value, which may take one byte.
    public var dumpingEffort: Int { byteCount / 2 }

    public func hasText(longerThan bytes: Int) -> Bool {
        guard byteCount > bytes / JSONPrinter.expansionMax else { return false }
        var text = ByteBuffer()
        var printer = JSONPrinter(limit: bytes)
        printer.print(root, to: &text)
        return printer.isOverLimit
    }

    public func build(at key: [UInt8], inPiecesOf bytes: Int, _ send: ([[UInt8]]) -> Bool) {
        DocumentPieces.build(self, at: key, inPiecesOf: bytes, send)
    }
}
