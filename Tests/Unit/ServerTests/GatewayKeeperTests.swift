import Bytes
import DataFiles
import Glibc
import Logging
import Testing
import UV

@testable import Server

@Suite(.timeLimit(.minutes(1))) struct GatewaySupervisorTests {
    private let directory = TemporaryDirectory()
    private var program: String { directory.path + "/gateway" }
    private var starts: String { directory.path + "/starts" }

    /// Writes its process id and arguments to a file, and ends with its input, as the gateway does.
    private func install() {
        let script =
            "#!/bin/sh\necho $$ \"$@\" >>'\(starts)'\ncat >/dev/null\necho end >>'\(starts)'\n"
        let file = open(program, O_WRONLY | O_CREAT, 0o755)
        #expect(write(file, script, script.utf8.count) == script.utf8.count)
        close(file)
    }

    private func lines() -> [[Substring]] {
        ((try? TextFile.read(starts)) ?? "").split(separator: "\n").map { $0.split(separator: " ") }
    }

    /// Waits until the file has so many lines.
    private func waitForLine(_ count: Int) -> [Substring] {
        while lines().count < count { usleep(5000) }
        return lines()[count - 1]
    }

    @Test func `a gateway that ends is started again, and ends with the node`() throws {
        install()
        let log = Logger(try LogSink(path: directory.path + "/log", level: .info))
        let keeper = try GatewaySupervisor(program: program, arguments: ["--port", "1"], log)
        let first = waitForLine(1)
        #expect(first.dropFirst() == ["--port", "1"])
        #expect(kill(try #require(pid_t(first[0])), SIGKILL) == 0)
        #expect(waitForLine(2)[0] != first[0])
        keeper.stop()
        #expect(waitForLine(3) == ["end"])
    }

    @Test func `a gateway that is built later is started then`() throws {
        let sink = try LogSink(path: directory.path + "/log", level: .info)
        let keeper = try GatewaySupervisor(program: program, arguments: [], Logger(sink))
        func text() -> String { (try? TextFile.read(directory.path + "/log")) ?? "" }
        while !text().contains("gateway-not-started") { usleep(5000) }
        install()
        _ = waitForLine(1)
        keeper.stop()
        #expect(waitForLine(2) == ["end"])
    }

    @Test(arguments: [
        (["10.0.0.1", "0.0.0.0"], "127.0.0.1:7001 --bind 10.0.0.1 --bind 0.0.0.0"),
        (["0.0.0.0", "::"], "127.0.0.1:7001 --bind 0.0.0.0 --bind ::"),
        (["10.0.0.1"], "10.0.0.1:7001 --bind 10.0.0.1"),
    ])
    func `the gateway listens where the node does, and asks it at a loopback address if it can`(
        hosts: [String], words: String
    ) throws {
        let addresses = try hosts.map { (host) throws(UVError) in
            try Address(host: host, port: 7001)
        }
        #expect(
            GatewaySupervisor.arguments(addresses, [8081, 4466]).joined(separator: " ")
                == "--end-with-input --node \(words) --port 8081 --port 4466")
    }
}

@Suite struct ServiceManagerTests {
    @Test(arguments: [false, true]) func `systemd is told that the node is ready`(
        isAbstract: Bool
    ) throws {
        let directory = TemporaryDirectory()
        let path = isAbstract ? "@skein-test-\(getpid())" : directory.path + "/notify"
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { bytes in
            bytes.copyBytes(from: path.utf8)
            if isAbstract { bytes[0] = 0 }
        }
        let socket = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue), 0)
        defer { close(socket) }
        let length = socklen_t(2 + path.utf8.count)
        let status = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { bind(socket, $0, length) }
        }
        try #require(status == 0)
        ServiceManager(path: path).tell(.ready)
        var bytes = [UInt8](repeating: 0, count: 100)
        let count = recv(socket, &bytes, bytes.count, Int32(MSG_DONTWAIT))
        #expect(String(decoding: bytes.prefix(max(0, count)), as: UTF8.self) == "READY=1")
    }

    @Test func `without systemd nothing happens`() {
        ServiceManager(path: nil).tell(.ready)
        ServiceManager(path: "").tell(.ready)
        ServiceManager(path: String(repeating: "a", count: 200)).tell(.ready)
    }
}
