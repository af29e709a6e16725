internal import JSONCoding
internal import Kubernetes

/// Decides which of a resource's events are worth a write.
struct Events {
    /// The API server keeps events for an hour, so a lasting problem stays visible.
    private static let windowSeconds = 600
    private static let eventsPerWindowMax = 200
    private static let messageCharactersMax = 1000

    private var recent: [String: Int] = [:]

    /// Nil if the same was said recently about this generation of the spec, or if too much was.
    mutating func event(
        _ reason: String, _ message: String, isWarning: Bool, about resource: Object, now: Int
    ) -> JSON? {
        recent = recent.filter { abs(now - $0.value) < Self.windowSeconds }
        let key = "\(resource["metadata"]["generation"].plain) \(reason) \(message)"
        guard recent[key] == nil, recent.count < Self.eventsPerWindowMax else { return nil }
        recent[key] = now
        // As in client-go, names sort by time.
        let name =
            "\(resource.name).\(String(now, radix: 16))\(String(UInt32.random(in: 0 ... .max), radix: 16))"
        return [
            "metadata": ["name": .string(name), "namespace": .string(resource.namespace)],
            "involvedObject": [
                "apiVersion": .string(resource.kind.apiVersion),
                "kind": .string(resource.kind.name),
                "namespace": .string(resource.namespace), "name": .string(resource.name),
                "uid": .string(resource.uid),
            ],
            "type": isWarning ? "Warning" : "Normal", "reason": .string(reason),
            "message": "\(message.prefix(Self.messageCharactersMax))",
            "source": ["component": "skein-operator"], "count": .integer(1),
            "firstTimestamp": JSON(time: now), "lastTimestamp": JSON(time: now),
        ]
    }
}
