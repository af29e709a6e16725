internal import DataFiles
import Glibc
import ObjectStorage
internal import ToolSupport

/// Three nodes in a temporary directory, for `skein verify --local`. They end with this process, however that ends.
final class LocalCluster {
    static let names = ["n1", "n2", "n3"]

    /// `$0` is the server. The subshell outlives this process, and only to kill the node.
    private static let script =
        #"trap '' HUP; exec 3<&0; (read -r _ <&3; kill -9 0) & exec "$0" "$1.conf" >>"$1.log" 2>&1"#

    let directory: String
    /// Where the nodes serve clients.
    let addresses: [String]
    var keepsFiles = false
    /// Each leads a process group, and is killed when its socket is closed.
    private var children: [String: ChildProcess] = [:]
    private var earlierCrashes: [String] = []

    init() throws {
        let ports = try Self.freePorts(2 * Self.names.count)
        addresses = Self.names.indices.map { "127.0.0.1:\(ports[2 * $0])" }
        var template = Array(
            ((Login.environment("TMPDIR") ?? "/tmp") + "/skein-verify-XXXXXX").utf8CString)
        guard
            let made = template.withUnsafeMutableBufferPointer({
                mkdtemp($0.baseAddress!).map { String(cString: $0) }
            })
        else { throw Self.failure("create a temporary directory") }
        directory = made
        let members = Self.names.enumerated().map { "\($1)=127.0.0.1:\(ports[2 * $0 + 1])" }
        for (at, name) in Self.names.enumerated() {
            let text = """
                node-name \(name)
                port \(ports[2 * at])
                cluster-port \(ports[2 * at + 1])
                dir "\(directory)/\(name)"
                initial-cluster \(members.joined(separator: ","))
                initial-groups 4
                auto-merge no

                """
            guard let file = fopen("\(directory)/\(name).conf", "we"), fputs(text, file) >= 0,
                fclose(file) == 0
            else { throw Self.failure("write to \(directory)") }
        }
    }

    /// Starts the nodes that are down, and does not wait for them.
    func start() throws {
        let server = programBesideThisOne("skein-server")
        for name in Self.names where children[name] == nil {
            children[name] = try ChildProcess(
                ["sh", "-c", Self.script, server, "\(directory)/\(name)"], inOwnGroup: true)
        }
    }

    func kill(_ name: String) {
        noteCrash(of: name)
        guard let child = children.removeValue(forKey: name) else { return }
        Glibc.kill(-child.id, SIGKILL)
        child.closeAndWait()
    }

    func setPaused(_ isPaused: Bool, _ name: String) {
        if let child = children[name] { Glibc.kill(child.id, isPaused ? SIGSTOP : SIGCONT) }
    }

    /// A line for each time that a node exited unexpectedly.
    var crashes: [String] {
        Self.names.forEach(noteCrash)
        return earlierCrashes
    }

    /// Kills the nodes, and removes their files unless it `keepsFiles`.
    func remove() {
        Self.names.forEach(kill)
        guard !keepsFiles else { return }
        try? ChildProcess(["rm", "-rf", "--", directory], inOwnGroup: true).closeAndWait()
    }

    private func noteCrash(of name: String) {
        guard let child = children[name], waitpid(child.id, nil, WNOHANG) == child.id else {
            return
        }
        children[name] = nil
        close(child.socket)
        let log = (try? TextFile.read("\(directory)/\(name).log")) ?? ""
        earlierCrashes.append(
            "\(name) exited unexpectedly: \(log.split(separator: "\n").last ?? "")")
    }

    /// Below the ports that the kernel gives to outgoing connections, which could take one while its node is down.
    private static func freePorts(_ count: Int) throws -> [Int] {
        let free = (30_000..<32_700).shuffled().lazy.filter { port in
            let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
            defer { close(descriptor) }
            var address = sockaddr_in()
            (address.sin_family, address.sin_port) = (
                sa_family_t(AF_INET), in_port_t(port).bigEndian
            )
            return withUnsafeBytes(of: address) {
                bind(
                    descriptor, $0.assumingMemoryBound(to: sockaddr.self).baseAddress,
                    socklen_t($0.count)) == 0
            }
        }
        var ports: [Int] = []
        for port in free {
            ports.append(port)
            if ports.count == count { return ports }
        }
        throw failure("find free ports")
    }

    private static func failure(_ action: String, _ code: Int32 = errno) -> ConnectionError {
        ConnectionError("cannot \(action): \(String(cString: strerror(code)))")
    }
}
