public import JSONCoding

/// An object as the API server returned it.
public struct Object: Sendable {
    public let kind: Kind
    public let json: JSON

    public init(_ kind: Kind, _ json: JSON) {
        self.kind = kind
        self.json = json
    }

    public subscript(field: String) -> JSON { json[field] }

    public var name: String { json["metadata"]["name"].plain }
    public var namespace: String { json["metadata"]["namespace"].plain }
    public var uid: String { json["metadata"]["uid"].plain }
    public var resourceVersion: String { json["metadata"]["resourceVersion"].plain }
    public var isTerminating: Bool { json["metadata"]["deletionTimestamp"].string != nil }

    /// The reference to the owner that controls it, if any does.
    public var controller: JSON? {
        json["metadata"]["ownerReferences"].elements.first { $0["controller"].plain == "true" }
    }

    public func label(_ name: String) -> String? { json["metadata"]["labels"][name].string }
    public func annotation(_ name: String) -> String? {
        json["metadata"]["annotations"][name].string
    }

    /// The status condition of this type, or null.
    public func condition(_ type: String) -> JSON {
        json["status"]["conditions"].elements.first { $0["type"].plain == type } ?? .null
    }

    var path: String { kind.path(in: namespace, name: name) }

    /// In a write, these make it fail if the object has been replaced or changed.
    var preconditions: JSON { ["uid": .string(uid), "resourceVersion": .string(resourceVersion)] }
}
