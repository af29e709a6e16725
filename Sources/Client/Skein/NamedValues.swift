/// Values by name, in order: the fields of a hash or of a stream's entry, or keys with their values.
///
/// Write it like a dictionary. It is not one, because the server tells names apart by their bytes, and `String` does not: `é` as one
/// code point and as two would share an entry.
public struct NamedValues<Value: Sendable>: Sendable, RandomAccessCollection {
    public struct Element: Sendable {
        public let nameBytes: [UInt8]
        public let value: Value

        /// The name as text, with invalid UTF-8 repaired.
        public var name: String { String(decoding: nameBytes, as: UTF8.self) }
    }

    private let elements: [Element]

    /// Takes pairs of a name and a value, such as those of a dictionary.
    public init<Name: CommandArgument>(_ pairs: some Sequence<(key: Name, value: Value)>) {
        elements = pairs.map { Element(nameBytes: $0.key.argumentBytes, value: $0.value) }
    }

    public var startIndex: Int { 0 }
    public var endIndex: Int { elements.count }
    public subscript(position: Int) -> Element { elements[position] }

    /// The last value whose name has exactly these bytes; nil if there is none.
    ///
    /// - Complexity: O(n).
    public subscript(name: String) -> Value? {
        elements.last { $0.nameBytes.elementsEqual(name.utf8) }?.value
    }
}

extension NamedValues: ExpressibleByDictionaryLiteral {
    public init(dictionaryLiteral pairs: (String, Value)...) {
        self.init(pairs.map { (key: $0, value: $1) })
    }
}

extension NamedValues: Equatable where Value: Equatable {
    /// Whether both have the same values under the same names, in any order.
    public static func == (left: Self, right: Self) -> Bool {
        func byName(_ values: Self) -> [[UInt8]: [Value]] {
            Dictionary(grouping: values.elements, by: \.nameBytes).mapValues { $0.map(\.value) }
        }
        return byName(left) == byName(right)
    }
}
