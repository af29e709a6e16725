import Foundation
import TestSupport
import Testing

private let schemathesis = GatewayProcess.root + "/.build/schemathesis/bin/schemathesis"

extension HTTPTests {
    @Test(
        .enabled(if: runsSlowTests, "slow"),
        .enabled(
            if: FileManager.default.isExecutableFile(atPath: schemathesis),
            "no schemathesis: run scripts/test http"))
    func `the gateway does what openapi.yaml says`() throws {
        let cluster = try ExampleCluster()
        let http = try GatewayProcess(cluster.nodes[0])
        let folder = FileManager.default.temporaryDirectory.appending(
            path: "skein-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        let tests = GatewayProcess.root + "/Tests/System/http"
        let run = try shell(
            "cd '\(folder.path)' && SCHEMATHESIS_HOOKS='\(tests)/hooks.py' '\(schemathesis)'"
                + " --config-file '\(tests)/schemathesis.toml' run --checks all --no-color"
                // `scripts/test console` checks the others, on a cluster that they cannot take apart.
                + " --include-tag keys --include-tag bulk --include-tag state"
                + " --url http://127.0.0.1:\(http.port) '\(GatewayProcess.root)/docs/using/openapi.yaml'"
        )
        #expect(run.code == 0, "\(run.output)")
        #expect(run.output.contains("Tested: 18"), "\(run.output)")
    }
}
