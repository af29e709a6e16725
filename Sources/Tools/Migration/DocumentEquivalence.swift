internal import Bytes
internal import JSONStore

/// Compares JSON documents as far as RedisJSON preserves them. It parses about a tenth of all doubles to a neighboring value, and
/// deleting a member of an object moves the last member into its place.
enum DocumentEquivalence {
    /// The difference between two doubles that still counts as equal, in units of their last place.
    private static let ulpsMax = 4.0

    /// False if either text is not JSON.
    static func areAlike(_ one: [UInt8], _ other: [UInt8]) -> Bool {
        var first = JSONBuilder()
        var second = JSONBuilder()
        guard (try? JSONParser.parse(one.span, into: &first)) != nil,
            (try? JSONParser.parse(other.span, into: &second)) != nil
        else { return false }
        let result = areAlike(first.root, second.root)
        extendLifetime(first)
        extendLifetime(second)
        return result
    }

    private static func areAlike(_ one: JSONNode, _ other: JSONNode) -> Bool {
        guard one.kind == other.kind else { return false }
        switch one.kind {
        case .null: return true
        case .boolean: return one.boolean == other.boolean
        case .integer: return one.integer == other.integer
        case .unsigned: return one.unsigned == other.unsigned
        case .double: return abs(one.double - other.double) <= ulpsMax * one.double.ulp
        case .string: return one.string.copied == other.string.copied
        case .array:
            return one.count == other.count
                && zip(one.children, other.children).allSatisfy { areAlike($0.value, $1.value) }
        case .object:
            var members: [[UInt8]: JSONNode] = [:]
            for child in other.children { members[child.name.copied] = child.value }
            return one.count == members.count
                && one.children.allSatisfy { child in
                    members[child.name.copied].map { areAlike(child.value, $0) } ?? false
                }
        }
    }
}
