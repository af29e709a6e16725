/// One record in the reply to SKEIN.STATUS, SKEIN.NODES and the like.
public struct ReportLine {
    public var texts: [(name: String, value: String)]
    public var numbers: [(name: String, value: Int)]

    public init(texts: [(name: String, value: String)], numbers: [(name: String, value: Int)]) {
        self.texts = texts
        self.numbers = numbers
    }
}
