import NIOSSL
import Skein
import TestSupport
import Testing

extension LiveTests {
    @Suite struct TLSTests {
        @Test
        func
            `the client verifies nodes, logs in by certificate, and fails over to other TLS ports`()
            async throws
        {
            let cluster = try ExampleCluster()
            try mustRun("redis-cli -p \(cluster.base) ACL SETUSER app on '~*' +@all")
            let folder = cluster.folder
            try mustRun(
                """
                cd \(folder) && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=app \
                    -addext subjectAltName=IP:127.0.0.1 -keyout key -out certificate
                """)
            for node in 1...3 {
                try mustRun(
                    """
                    cd \(folder) && printf '%s\\n' 'tls-port \(cluster.base + 4 + node)' 'tls-auth-clients-user cn' \
                        'tls-cert-file \(folder)/certificate' 'tls-ca-cert-file \(folder)/certificate' \
                        'tls-key-file \(folder)/key' >>node\(node).conf
                    """)
                try cluster.run("kill", node)
                try cluster.run("start-node", node)
            }
            // The client can only fail over to nodes that the first one is linked to when it asks.
            try mustRun(
                """
                for _ in $(seq 300); do
                    [ "$(redis-cli -p \(cluster.base) SKEIN.NODES | grep -cx up)" != 2 ] || exit 0
                    sleep 0.1
                done
                exit 1
                """)
            var files = TLSConfiguration.makeClientConfiguration()
            files.certificateChain = try NIOSSLCertificate.fromPEMFile(folder + "/certificate").map
            { .certificate($0) }
            files.privateKey = .privateKey(
                try NIOSSLPrivateKey(file: folder + "/key", format: .pem))
            func client(_ tls: SkeinClient.TLS, seconds: Int) throws -> SkeinClient {
                var configuration = SkeinClient.Configuration()
                (configuration.tls, configuration.timeout) = (tls, .seconds(seconds))
                return try SkeinClient(
                    nodes: ["127.0.0.1:\(cluster.base + 5)"], configuration: configuration)
            }
            let distrusting = try client(SkeinClient.TLS(files), seconds: 1)
            files.trustRoots = .file(folder + "/certificate")
            let trusting = try client(SkeinClient.TLS(files), seconds: 20)

            #expect(try await trusting.command("ACL", "WHOAMI").string == "app")
            #expect(try await trusting.increment("count") == 1)
            await #expect(throws: SkeinError.self) { try await distrusting.get("count") }
            await distrusting.close()
            try cluster.run("kill", 1)
            #expect(try await trusting.increment("count") == 2)
            await trusting.close()
        }
    }
}
