import Bytes
import JSONStore

/// A JSON value as a plain tree.
enum ModelValue: Equatable {
    struct Child: Equatable {
        /// Empty in arrays.
        var name: [UInt8] = []
        var value: ModelValue
    }

    case null
    case boolean(Bool)
    case integer(Int64)
    case unsigned(UInt64)
    case double(bits: UInt64)
    case string([UInt8])
    case container(isObject: Bool, [Child])

    static func array(_ elements: [ModelValue]) -> Self {
        .container(isObject: false, elements.map { Child(value: $0) })
    }

    static func object(_ members: [(String, ModelValue)]) -> Self {
        .container(isObject: true, members.map { Child(name: Array($0.utf8), value: $1) })
    }

    static func text(bytes: Int) -> Self { .string(Array(repeating: 0x78, count: bytes)) }

    init(_ node: JSONNode) {
        switch node.kind {
        case .null: self = .null
        case .boolean: self = .boolean(node.boolean)
        case .integer: self = .integer(node.integer)
        case .unsigned: self = .unsigned(node.unsigned)
        case .double: self = .double(bits: node.double.bitPattern)
        case .string: self = .string(node.string.copied)
        case .array: self = .array(node.children.map { Self($0.value) })
        case .object:
            self = .container(
                isObject: true,
                node.children.map { Child(name: $0.name.copied, value: Self($0.value)) })
        }
    }

    var children: [Child] {
        get { if case .container(_, let children) = self { children } else { [] } }
        set {
            if case .container(let isObject, _) = self {
                self = .container(isObject: isObject, newValue)
            }
        }
    }

    subscript(indexes: ArraySlice<Int>) -> ModelValue {
        get { indexes.reduce(self) { $0.children[$1].value } }
        set {
            guard let first = indexes.first else { return self = newValue }
            children[first].value[indexes.dropFirst()] = newValue
        }
    }

    func withNode<R>(_ body: (JSONNode) -> R) -> R {
        var builder = JSONBuilder()
        build(into: &builder)
        defer { extendLifetime(builder) }
        return body(builder.root)
    }

    private func build(into builder: inout JSONBuilder) {
        switch self {
        case .null: builder.appendNull()
        case .boolean(let value): builder.append(boolean: value)
        case .integer(let value): builder.append(integer: value)
        case .unsigned(let value): builder.append(unsigned: value)
        case .double(let bits): builder.append(double: Double(bitPattern: bits))
        case .string(let bytes): builder.append(string: bytes.span)
        case .container(let isObject, let children):
            if isObject { builder.beginObject() } else { builder.beginArray() }
            for child in children {
                let name = child.name
                if isObject { builder.append(name: name.span) }
                child.value.build(into: &builder)
            }
            builder.end()
        }
    }
}

extension SeededGenerator {
    mutating func index(below bound: Int) -> Int { Int(below(UInt64(bound))) }

    /// Mostly short, and otherwise near a length at which the representation changes.
    mutating func modelBytes() -> [UInt8] {
        let base = below(12) > 0 ? 0 : [60, 250, 700, 700, 2038, 2038, 16_380][index(below: 7)]
        return Array(repeating: UInt8(below(256)), count: base + index(below: 10))
    }

    mutating func modelValue(depth: Int) -> ModelValue {
        switch below(depth > 0 ? 12 : 7) {
        case 0: return [.null, .boolean(false), .boolean(true)][index(below: 3)]
        case 1: return .integer(Int64(bitPattern: next()) >> below(64))
        case 2: return .unsigned(next() | 1 << 63)
        case 3: return .double(bits: next() & ~(1 << 52))
        case 4: return .double(bits: (Double(index(below: 99_999) - 50_000) / 100).bitPattern)
        case 5, 6: return .string(modelBytes())
        default:
            let (isObject, isWide) = (below(2) == 0, below(8) == 0)
            let children = (0..<index(below: isWide ? 300 : 5)).map {
                ModelValue.Child(
                    name: isObject ? Array("\($0):".utf8) + modelBytes() : [],
                    value: modelValue(depth: isWide ? 0 : depth - 1))
            }
            return .container(isObject: isObject, children)
        }
    }
}
