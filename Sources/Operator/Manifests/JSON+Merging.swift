internal import JSONCoding

extension JSON {
    /// The lists that are merged, each with the field that identifies an element.
    private static let mergeKeys = [
        "containers": "name", "initContainers": "name", "env": "name", "volumes": "name",
        "volumeMounts": "mountPath", "ports": "containerPort", "envFrom": "secretRef",
    ]

    /// Lays a patch over this value, much like Kubernetes's strategic merge patch.
    ///
    /// Objects merge by field, and the lists of `mergeKeys` by element. Anything else is replaced.
    func merging(_ patch: JSON, field: String = "") -> JSON {
        switch (self, patch) {
        case (.object(var fields), .object(let changes)):
            for (name, change) in changes {
                if let at = fields.firstIndex(where: { $0.0 == name }) {
                    fields[at].1 = fields[at].1.merging(change, field: name)
                } else {
                    fields.append((name, change))
                }
            }
            return .object(fields)
        case (.array(var merged), .array(let changes)):
            guard let key = Self.mergeKeys[field] else { return patch }
            // A variable or a volume has only one source, so a mix of two would be invalid.
            let isContainer = field == "containers" || field == "initContainers"
            for change in changes {
                if let at = elements.firstIndex(where: { $0[key].text == change[key].text }) {
                    merged[at] = isContainer ? merged[at].merging(change) : change
                } else {
                    merged.append(change)
                }
            }
            return .array(merged)
        default: return patch
        }
    }
}
