public import JSONCoding

/// Calls the Kubernetes API. Every method throws `APIError`, and none retries.
///
/// Every write is conditional on the object that the caller has read, or on its absence.
public struct APIClient: Sendable {
    struct Request: Sendable {
        var method = "GET"
        var path: String
        var contentType = "application/json"
        var body: JSON?
    }

    static let fieldManager = "skein-operator"
    /// An object has at most 1.5 MiB, so a page always fits into a reply.
    private static let pageObjectsMax = 40
    static let replyBytesMax = 64 << 20
    private static let pagesMax = 250

    let transport: @Sendable (Request) async throws -> (status: Int, body: [UInt8])

    /// Nil only if the server says that there is no such object, or no such kind.
    public func get(_ kind: Kind, _ name: String, in namespace: String?) async throws -> Object? {
        do {
            return Object(kind, try await send(Request(path: kind.path(in: namespace, name: name))))
        } catch let error as APIError where error.status == 404 {
            return nil
        }
    }

    /// A consistent list of up to 10,000 objects. Without a namespace, it covers all of them.
    public func list(_ kind: Kind, in namespace: String?, selector: String = "") async throws
        -> [Object]
    {
        let path =
            kind.path(in: namespace)
            + "?limit=\(Self.pageObjectsMax)&labelSelector=\(escaped(selector))"
        var objects: [Object] = []
        var token = ""
        for _ in 0..<Self.pagesMax {
            let page = try await send(Request(path: "\(path)&continue=\(escaped(token))"))
            guard case .array(let items) = page["items"] else {
                throw APIError("the list of \(kind.plural) is malformed")
            }
            objects += items.map { Object(kind, $0) }
            token = page["metadata"]["continue"].plain
            if token.isEmpty { return objects }
        }
        throw APIError("there are too many \(kind.plural)")
    }

    /// Fails with a conflict if the name is taken.
    @discardableResult
    public func create(_ kind: Kind, _ manifest: JSON) async throws -> Object {
        let path = kind.path(in: Object(kind, manifest).namespace)
        return Object(kind, try await send(Request(method: "POST", path: path, body: manifest)))
    }

    /// Server-side apply, which takes over fields that others have changed.
    public func apply(_ kind: Kind, _ manifest: JSON, over existing: Object?) async throws {
        // The server ignores the version when it creates an object, and none has version 1.
        let metadata = (existing?.preconditions ?? ["resourceVersion": "1"]).patched(with: [
            "annotations": [Object.hashAnnotation: .string(Object.hash(of: manifest))]
        ])
        try await send(
            Request(
                method: "PATCH",
                path: Object(kind, manifest).path + "?force=true&fieldManager=\(Self.fieldManager)",
                contentType: "application/apply-patch+yaml",
                body: manifest.patched(with: ["metadata": metadata]).normalized))
    }

    /// Sends a JSON merge patch to the object, or to a subresource such as `status`.
    @discardableResult
    public func patch(_ object: Object, subresource: String? = nil, _ changes: JSON) async throws
        -> Object
    {
        let metadata = JSON.object(changes["metadata"].fields + object.preconditions.fields)
        let request = Request(
            method: "PATCH", path: object.path + (subresource.map { "/\($0)" } ?? ""),
            contentType: "application/merge-patch+json",
            body: .object(changes.fields.filter { $0.0 != "metadata" } + [("metadata", metadata)]))
        return Object(object.kind, try await send(request))
    }

    /// Deletes the object, and what it owns unless `orphaning`.
    public func delete(_ object: Object, orphaning: Bool = false) async throws {
        let options: JSON = [
            "preconditions": object.preconditions,
            "propagationPolicy": orphaning ? "Orphan" : "Background",
        ]
        try await send(Request(method: "DELETE", path: object.path, body: options))
    }

    /// Fails with status 429 while a disruption budget forbids it.
    public func evict(_ pod: Object) async throws {
        // Without the version: the eviction itself changes the pod before it deletes it.
        let eviction: JSON = [
            "apiVersion": "policy/v1", "kind": "Eviction", "metadata": ["name": .string(pod.name)],
            "deleteOptions": ["preconditions": ["uid": .string(pod.uid)]],
        ]
        try await send(Request(method: "POST", path: pod.path + "/eviction", body: eviction))
    }

    @discardableResult
    func send(_ request: Request) async throws -> JSON {
        let (status, body) = try await transport(request)
        let json = JSON(reply: body)
        if 200..<300 ~= status, let json { return json }
        let path = request.path.prefix { $0 != "?" }
        // The message about a rejected Secret may quote it.
        let isSensitive = request.body != nil && path.split(separator: "/").contains("secrets")
        let message =
            json?[isSensitive ? "reason" : "message"].string
            ?? (status == 404
                ? "its CustomResourceDefinition is not installed" : "unexpected reply")
        throw APIError(
            "\(request.method) \(path): \(status) \(message.prefix(600))", status: status)
    }
}
