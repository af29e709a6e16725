import Settings
import Testing

@testable import Directives

@Suite struct EtcdDirectiveTests {
    private func parse(_ text: String) throws -> Configuration {
        try Configuration.parse(file: text, name: "f") { [($0, "etcd-tenant included 9")] }
    }

    @Test(arguments: [
        ("etcd-tenant a 1\netcd-port 2\netcd-tenant b 3", ["default:2", "a:1", "b:3"]),
        ("etcd-tenant a 1\netcd-tenant \"\"\netcd-tenant b 1", ["b:1"]),
        ("etcd-tenant a 1\netcd-tenant a 2", ["a:2"]),
    ]) func `lines add to the tenants`(text: String, listeners: [String]) throws {
        #expect(try parse(text).etcd.listeners.map { "\($0.tenant):\($0.port)" } == listeners)
    }

    @Test(arguments: [
        "etcd-port 6379", "etcd-port 16379", "http-port 1\netcd-tenant a 1", "etcd-tenant a:b 1",
        "etcd-port 1\netcd-tenant default 2", "etcd-port 1\netcd-tenant a 1", "etcd-tls yes",
    ]) func `contradictions and bad names are refused`(text: String) {
        #expect(throws: ConfigurationError.self) { try parse(text) }
    }

    @Test func `a rewritten file does not bring back an included tenant`() throws {
        let text = "etcd-tenant a 1\ninclude other\n"
        var changed = try parse(text)
        try changed.set(["etcd-tenant", "b 2 c 3"])
        let rewritten = changed.rewriting(text, of: try parse(text), users: nil)
        #expect(try parse(rewritten).etcd == changed.etcd)
    }
}
