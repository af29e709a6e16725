import Foundation
import TestSupport

/// A redis-server that answers one connection, as the reference.
final class RedisServer {
    private let process = Process()
    private let descriptor: Int32
    private var input: [UInt8] = []
    private var position = 0

    init() throws {
        let path = "/tmp/skein-scripts-\(UUID().uuidString).sock"
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = [
            "redis-server", "--port", "0", "--unixsocket", path, "--save", "", "--loglevel",
            "warning",
        ]
        process.standardOutput = FileHandle.nullDevice
        try runUnblocked(process)
        descriptor = try Self.connect(path)
    }

    deinit {
        close(descriptor)
        process.terminate()
        process.waitUntilExit()
    }

    private static func connect(_ path: String) throws -> Int32 {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
        let size = socklen_t(MemoryLayout<sockaddr_un>.size)
        for _ in 0..<200 {
            let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0)
            let result = withUnsafePointer(to: &address) {
                $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    Foundation.connect(descriptor, $0, size)
                }
            }
            if result == 0 { return descriptor }
            close(descriptor)
            usleep(50_000)
        }
        throw CocoaError(.fileNoSuchFile)
    }

    /// The reply to a command, as it was sent.
    func call(_ words: [[UInt8]]) -> [UInt8] {
        var request = Array("*\(words.count)\r\n".utf8)
        for word in words { request += Array("$\(word.count)\r\n".utf8) + word + [13, 10] }
        var sent = 0
        while sent < request.count {
            sent += request[sent...].withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }
        }
        input.removeSubrange(..<position)
        position = 0
        skipReply()
        return Array(input[..<position])
    }

    private func skipReply() {
        var missing = 1
        while missing > 0 {
            missing -= 1
            let start = position
            while byte(at: position) != 10 { position += 1 }
            position += 1
            let type = input[start]
            let text = String(decoding: input[start + 1..<position - 2], as: UTF8.self)
            guard let count = Int(text), count >= 0 else { continue }
            switch type {
            case UInt8(ascii: "$"), UInt8(ascii: "="):
                position += count + 2
                _ = byte(at: position - 1)
            case UInt8(ascii: "*"), UInt8(ascii: "~"): missing += count
            case UInt8(ascii: "%"): missing += 2 * count
            default: break
            }
        }
    }

    private func byte(at place: Int) -> UInt8 {
        while place >= input.count {
            var buffer = [UInt8](repeating: 0, count: 65536)
            let count = read(descriptor, &buffer, buffer.count)
            precondition(count > 0, "redis-server has gone")
            input += buffer[..<count]
        }
        return input[place]
    }
}
