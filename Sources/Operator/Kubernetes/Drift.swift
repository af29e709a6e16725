// Tells without a write whether applying a manifest would change an object.
//
// Comparing values does not work: the server adds defaults and rewrites quantities, and admission
// webhooks change what they like. Instead:
//
// 1. An annotation holds a hash of the applied manifest, which shows our own changes.
// 2. Whoever changes or removes a field takes it out of our entry in `managedFields`.
public import JSONCoding

extension Object {
    static let hashAnnotation = "skein.dev/applied"

    /// Whether `manifest` was applied last, and nobody has changed any of its fields since.
    public func matches(_ manifest: JSON) -> Bool {
        guard annotation(Self.hashAnnotation) == Self.hash(of: manifest) else { return false }
        let entry = json["metadata"]["managedFields"].elements.first {
            $0["manager"].plain == APIClient.fieldManager && $0["operation"].plain == "Apply"
        }
        guard let entry else { return false }
        let untracked: JSON = [
            "apiVersion": .null, "kind": .null, "metadata": ["name": .null, "namespace": .null],
        ]
        return Self.covers(entry["fieldsV1"], manifest.patched(with: untracked))
    }

    /// FNV-1a.
    static func hash(of manifest: JSON) -> String {
        let hash = manifest.normalized.text.utf8.reduce(0xCBF2_9CE4_8422_2325 as UInt64) {
            ($0 ^ UInt64($1)) &* 0x100_0000_01B3
        }
        return String(hash, radix: 16)
    }

    /// In a field set, `f:` precedes a field, `k:` the keys of an element and `v:` its value.
    private static func covers(_ set: JSON, _ value: JSON) -> Bool {
        // A leaf stands for the whole value.
        if case .object(let members) = set, members.isEmpty { return true }
        switch value {
        case .null: return true
        case .object(let fields): return fields.allSatisfy { covers(set["f:\($0)"], $1) }
        case .array(let elements):
            return elements.allSatisfy { element in
                set.fields.contains { selects($0, element) && covers($1, element) }
            }
        default: return false
        }
    }

    private static func selects(_ member: String, _ element: JSON) -> Bool {
        guard member.hasPrefix("k:"), let keys = JSON(reply: Array(member.utf8.dropFirst(2))) else {
            return member == "v:\(element.text)"
        }
        // A key may have a default, as a port's protocol does.
        return keys.fields.allSatisfy { element[$0].isNull || element[$0].plain == $1.plain }
    }
}
