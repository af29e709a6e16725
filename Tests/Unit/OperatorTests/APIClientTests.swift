import JSONCoding
import Testing

@testable import Kubernetes

struct APIClientTests {
    private func client(_ status: Int, _ body: String) -> APIClient {
        APIClient { _ in (status, Array(body.utf8)) }
    }

    @Test(arguments: [(403, "{}"), (500, "{}"), (200, "{\"items\":[")])
    func `a failed read is not an absent object`(status: Int, body: String) async throws {
        await #expect(throws: APIError.self) {
            try await client(status, body).get(.pod, "a", in: "b")
        }
        await #expect(throws: APIError.self) { try await client(status, body).list(.pod, in: "b") }
    }

    @Test func `a list follows its pages, but not forever`() async throws {
        let first = #"{"items":[{"metadata":{"name":"a"}}],"metadata":{"continue":"x="}}"#
        let last = #"{"items":[{"metadata":{"name":"b"}}]}"#
        let paged = APIClient {
            (200, Array(($0.path.hasSuffix("continue=x%3D") ? last : first).utf8))
        }
        #expect(try await paged.list(.pod, in: nil).map(\.name) == ["a", "b"])
        await #expect(throws: APIError.self) { try await client(200, first).list(.pod, in: nil) }
    }

    @Test func `a deeply nested object does not hide the others`() async throws {
        let deep =
            String(repeating: "[", count: 99) + #""]\"\\""# + String(repeating: "]", count: 99)
        let objects = try await client(200, #"{"items":[{"spec":\#(deep)},{"spec":3}]}"#).list(
            .pod, in: nil)
        #expect(objects.map { $0["spec"].integer } == [nil, 3])
    }

    @Test func `a name cannot leave its namespace`() {
        #expect(
            Kind.secret.path(in: "a", name: "../b?") == "/api/v1/namespaces/a/secrets/..%2Fb%3F")
    }

    @Test func `an error does not quote a secret`() async {
        let error = await #expect(throws: APIError.self) {
            try await client(422, #"{"reason":"Invalid","message":"hunter2"}"#).create(.secret, [:])
        }
        #expect(error?.description.hasSuffix("422 Invalid") == true)
    }

    @Test func `every write to an object names its UID`() async throws {
        let pod = Object(.pod, ["metadata": ["uid": "u", "resourceVersion": "7"]])
        let client = APIClient { request in
            #expect(request.body?.text.contains(#""uid":"u""#) == true)
            return (200, Array("{}".utf8))
        }
        try await client.delete(pod)
        try await client.evict(pod)
        try await client.patch(pod, [:])
        try await client.apply(.pod, [:], over: pod)
    }

    @Test func `an object has drifted when its manifest changes or a field has another manager`() {
        let manifest: JSON = [
            "kind": "Service", "metadata": ["name": "a"],
            "spec": [
                "selector": ["a": "b"], "ports": .array([["port": .integer(1), "name": "resp"]]),
            ],
        ]
        func object(port: Int = 1, owning fields: JSON = ["f:port": [:], "f:name": [:]]) -> Object {
            let ports: JSON = [#"k:{"port":\#(port),"protocol":"TCP"}"#: fields]
            let entry: JSON = [
                "manager": "skein-operator", "operation": "Apply",
                "fieldsV1": ["f:spec": ["f:selector": [:], "f:ports": ports]],
            ]
            let annotations: JSON = [Object.hashAnnotation: .string(Object.hash(of: manifest))]
            return Object(
                .service,
                ["metadata": ["annotations": annotations, "managedFields": .array([entry])]])
        }
        #expect(object().matches(manifest))
        #expect(!object().matches(manifest.patched(with: ["spec": ["selector": ["a": "c"]]])))
        #expect(!object(port: 2).matches(manifest))
        #expect(!object(owning: ["f:port": [:]]).matches(manifest))
    }
}
