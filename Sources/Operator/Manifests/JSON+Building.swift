internal import JSONCoding

extension JSON {
    init(sorting texts: [String: String]) {
        self = JSON.object(texts.map { ($0.key, .string($0.value)) }).sorted
    }

    static func list(_ elements: JSON...) -> JSON { .array(elements) }

    var isAbsent: Bool { if case .null = self { true } else { false } }
    var isOn: Bool { if case .bool(true) = self { true } else { false } }
    var nonemptyText: String? { plain.isEmpty ? nil : plain }

    /// Including itself, and at any depth.
    var valueCount: Int { (elements + fields.map(\.1)).reduce(1) { $0 + $1.valueCount } }

    var sorted: JSON { mappingObjects { $0.sorted { $0.0 < $1.0 } } }
    var withoutNulls: JSON { mappingObjects { $0.filter { !$0.1.isAbsent } } }

    private func mappingObjects(_ transform: ([(String, JSON)]) -> [(String, JSON)]) -> JSON {
        switch self {
        case .object(let fields):
            .object(transform(fields.map { ($0, $1.mappingObjects(transform)) }))
        case .array(let elements): .array(elements.map { $0.mappingObjects(transform) })
        default: self
        }
    }
}
