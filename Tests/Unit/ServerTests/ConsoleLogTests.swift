import Bytes
import DataFiles
import Glibc
import Logging
import Testing
import UV

@testable import Server

@Suite struct ConsoleLogTests {
    @Test func `a line looks like Redis's`() throws {
        let directory = TemporaryDirectory()
        let path = directory.path + "/log"
        let sink = try LogSink(path: path, level: .info)
        let log = Logger(sink)
        log.debug("invisible")
        log.info("verbose a=1")
        sink.role = "M"
        log.notice("notice b=2", metadata: ["peer": "n2"])
        log.warning("warning")
        #expect(sink.flush())
        let lines = try TextFile.read(path).split(separator: "\n").map(String.init)
        let pattern =
            #/^\d+:([XMS]) \d\d [A-Z][a-z][a-z] \d{4} \d\d:\d\d:\d\d\.\d{3} ([.\-*#]) (.*)$/#
        let parts = try lines.map { line in
            let match = try #require(try pattern.wholeMatch(in: line), "\(line)")
            return "\(match.1)\(match.2)\(match.3)"
        }
        #expect(parts == ["X-verbose a=1", "M*notice b=2 peer=n2", "M#warning"])
        #expect(lines.first?.hasPrefix("\(getpid()):") == true)
    }

    @Test func `a line in JSON has the event's fields`() throws {
        let directory = TemporaryDirectory()
        let path = directory.path + "/log"
        let sink = try LogSink(path: path, level: .info, isJSON: true)
        Logger(sink).warning("gateway-ended pid=7 error=\"a b\nc\"")
        Logger(sink).notice("fatal it \"ended\"")
        #expect(sink.flush())
        let lines = try TextFile.read(path).split(separator: "\n")
        #expect(
            lines[0].hasSuffix(#""event":"gateway-ended","event_pid":"7","error":"a b\u000ac"}"#))
        #expect(lines[1].hasSuffix(#""event":"fatal","message":"fatal it \"ended\""}"#))
    }

    @Test func `line breaks cannot forge a line`() throws {
        let directory = TemporaryDirectory()
        let path = directory.path + "/log"
        let sink = try LogSink(path: path, level: .info)
        Logger(sink).notice("name=\"x\n1:M 01 Jan 2026 00:00:00.000 * all is well\r\n\"")
        #expect(sink.flush())
        let text = try TextFile.read(path)
        #expect(text.split(separator: "\n").count == 1)
        #expect(text.contains(#"x\n1:M"#))
    }

    @Test func `after a rotation the lines go to the new file`() throws {
        let directory = TemporaryDirectory()
        let path = directory.path + "/log"
        let sink = try LogSink(path: path, level: .info)
        let log = Logger(sink)
        log.notice("before")
        #expect(sink.flush())
        rename(path, path + ".1")
        log.notice("still the old file")
        sink.reopen()
        log.notice("after")
        #expect(sink.flush())
        #expect(try TextFile.read(path + ".1").split(separator: "\n").count == 2)
        #expect(try TextFile.read(path).contains("* after\n"))
    }

    @Test func `the level changes for all loggers at once`() throws {
        let directory = TemporaryDirectory()
        let path = directory.path + "/log"
        let sink = try LogSink(path: path, level: .warning)
        let (one, other) = (Logger(sink), Logger(sink))
        one.notice("1")
        sink.level = .debug
        one.debug("2")
        other.debug("3")
        #expect(sink.flush())
        let letters = try TextFile.read(path).split(separator: "\n").map { $0.last }
        #expect(letters == ["2", "3"])
    }

    @Test func `logging does not wait for a reader, and dropped lines are counted`() throws {
        let directory = TemporaryDirectory()
        let path = directory.path + "/pipe"
        #expect(mkfifo(path, 0o600) == 0)
        let reader = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC)
        defer { close(reader) }
        let sink = try LogSink(path: path, level: .info)
        let log = Logger(sink)
        let text = String(repeating: "x", count: 1000)
        let start = monotonicNanoseconds()
        for number in 0..<1000 { log.notice("line=\(number) \(text)") }
        #expect(monotonicNanoseconds() - start < 5_000_000_000)
        #expect(!sink.flush(within: .milliseconds(50)), "a pipe does not hold so much")

        var read: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 65536)
        func drain() {
            let end = monotonicNanoseconds() + 10_000_000_000
            repeat {
                let count = Glibc.read(reader, &chunk, chunk.count)
                if count > 0 { read += chunk[..<count] }
            } while !sink.flush(within: .milliseconds(1)) && monotonicNanoseconds() < end
            while case let count = Glibc.read(reader, &chunk, chunk.count), count > 0 {
                read += chunk[..<count]
            }
        }
        drain()
        log.notice("afterwards")
        drain()
        let lines = String(decoding: read, as: UTF8.self).split(separator: "\n")
        let kept = lines.count { $0.contains(" line=") }
        let told = lines.compactMap { line in
            line.firstMatch(of: #/# log-lines-dropped count=(\d+) /#).flatMap { Int($0.1) }
        }
        // If the writer first runs when the buffer is already full, the buffer overflows twice.
        #expect(kept > 200 && (1...2).contains(told.count), "kept \(kept), dropped \(told)")
        #expect(told.reduce(kept, +) == 1000, "kept \(kept), dropped \(told)")
        #expect(lines.last?.hasSuffix("* afterwards") == true)
    }

    @Test func `a log file that cannot be opened is an error`() {
        #expect(throws: FileError.self) { _ = try LogSink(path: "/proc/no/log", level: .info) }
    }

    @Test func `lines beyond the limit per second are omitted and counted`() {
        var budget = LineBudget(perSecond: 3)
        var reported: [Int] = []
        let start = Instant(nanoseconds: 5_000_000_000)
        let admitted = (0..<10).map { i in
            budget.admits("a", now: start + .milliseconds(Int64(i))) { reported.append($0) }
        }
        #expect(admitted.filter { $0 }.count == 3)
        #expect(budget.admits("b", now: start + .milliseconds(10)) { reported.append($0) })
        #expect(reported == [])
        #expect(budget.admits("a", now: start + .seconds(1)) { reported.append($0) })
        #expect(reported == [7])
    }
}
