internal import Bytes
public import Store

/// The `FILTER` of an index: a condition on the keys that have one of its prefixes.
public struct IndexFilter {
    /// What one document may take, in units of `Work`.
    private static let workMax = 20 * Work.millisecond

    public let text: [UInt8]
    private let expression: Expression
    /// The source of each column.
    private let sources: [Plan.Source]

    /// - Parameter definition: it must have all its attributes.
    init(_ text: [UInt8], _ definition: IndexDefinition) throws(SearchError) {
        self.text = text
        var columns = Columns { _ in true }
        expression = try ExpressionParser.parse(text, parameters: [:], &columns)
        sources = columns.loads.map { Plan.Source(named: $0.source, in: definition) }
    }

    /// Whether all replicas agree on `admits`, whatever their libraries.
    public var isPortable: Bool { expression.isPortable }

    /// Whether a key of the index's type passes. As in Redis, it does not if the expression fails, or needs a missing field.
    ///
    /// - Returns: nil if that takes too much work or memory to tell.
    public func admits(_ handle: KeyHandle, in keyspace: borrowing Keyspace, _ work: inout Work)
        -> Bool?
    {
        var (own, reader) = (
            Work(budget: 0, overrun: Self.workMax),
            FieldReader(limit: SearchLimits.documentBytesMax)
        )
        defer { work.spend(own.spent) }
        do throws(SearchError) {
            var values: [Value] = []
            for source in sources {
                switch source {
                case .stored(let field):
                    values.append(
                        try reader.read(field, of: handle, in: keyspace, as: .plain, &own))
                case .key: values.append(.text(keyspace.key(of: handle).copied))
                default: values.append(.missing)
                }
            }
            return try expression.evaluate(values, isStrict: true, &own).isTrue
        } catch {
            return error == .tooMuchWork || error == .tooLarge ? nil : false
        }
    }
}
