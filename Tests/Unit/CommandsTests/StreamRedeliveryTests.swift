import Bytes
import RESP
import Store
import Testing

@testable import Commands
@testable import RDB
@testable import Redis

extension Runner {
    /// Runs commands separated by `;`. Returns the values in the last reply, separated by spaces.
    @discardableResult
    fileprivate func values(_ lines: String) -> String {
        var reply = ""
        for line in lines.split(separator: ";") {
            reply = run(line.split(separator: " ").map { Array($0.utf8) })
        }
        return reply.split(separator: "\r\n").filter { $0.first != "*" && $0.first != "$" }
            .joined(separator: " ")
    }

    /// Makes a stream `x` whose entries are all pending in group `g`.
    fileprivate static func delivered(_ count: Int) -> Runner {
        let run = Runner()
        for number in 1...count { _ = run("XADD", "x", "\(number)", "a", "b") }
        _ = run("XGROUP", "CREATE", "x", "g", "0")
        _ = run("XREADGROUP", "GROUP", "g", "c", "STREAMS", "x", ">")
        return run
    }

    fileprivate func claim(_ options: String) -> String {
        values("XREADGROUP GROUP g d CLAIM \(options) STREAMS x >")
    }

    fileprivate var handle: KeyHandle {
        let key = Array("x".utf8)
        return context.keyspace.locate(key.span, in: 0)!
    }

    fileprivate func restore(_ payload: [UInt8]) -> String {
        run(["RESTORE", "x", "0"].map { Array($0.utf8) } + [payload])
    }
}

/// What the comparison with Redis cannot show: times, limits and copies.
@Suite struct StreamRedeliveryTests {
    @Test func `released entries come first, then idle ones, then new ones`() {
        let run = Runner.delivered(4)
        run.values("XNACK x g SILENT IDS 2 4 2; XADD x 5 a b; XDEL x 1")
        run.advance(50)
        #expect(
            run.claim("50")
                == "x 4-0 a b :1000050 :0 2-0 a b :1000050 :0 3-0 a b :50 :1 5-0 a b :0 :0")
        run.advance(49)
        #expect(run.claim("50") == "")
        #expect(run.values("XPENDING x g") == ":5 1-0 5-0 c 1 d 4")
        for line in [
            "XNACK x g FAIL IDS 1 1", "XGROUP DELCONSUMER x g d", "XACK x g 1",
            "XGROUP DESTROY x g",
        ] {
            run.values(line)
            _ = run.claim("50")
            run.context.keyspace.checkInvariants()
        }
    }

    @Test func `a claim passes many deleted entries in steps, and only once`() {
        let count = Streams.claimStep + 1
        let run = Runner.delivered(count)
        run.values("XTRIM x MAXLEN 1")
        #expect(run.claim("0") == "")
        run.context.keyspace.checkInvariants()
        #expect(run.claim("0") == "x \(count)-0 a b :0 :1")
    }

    @Test func `without memory entries can be released and claimed, but none added`() {
        let run = Runner.delivered(1)
        run.context.allocation.beginEntry(with: .init(term: 1, soft: 0, hard: 0))
        #expect(run.values("XNACK x g FAIL IDS 1 1") == ":1")
        #expect(run.claim("1") == "x 1-0 a b :1000000 :1")
        #expect(run.values("XACK x g 1; XNACK x g FAIL IDS 1 1 FORCE").hasPrefix("-OOM"))
        #expect(run.values("XPENDING x g") == ":0")
    }

    @Test func `a message expires at its time, whether it was freed or not`() {
        let run = Runner()
        #expect(run.values("XADD x IDMP p m * a b") == "1000000-0")
        run.advance(99_999)
        #expect(run.values("XADD x IDMP p m * a b") == "1000000-0")
        run.advance(1)
        #expect(run.values("XINFO STREAM x").contains("pids-tracked :0 iids-tracked :0"))
        #expect(run.values("XADD x IDMP p m * a b") == "1100000-0")
        run.context.keyspace.checkInvariants()
    }

    @Test(arguments: [false, true])
    func `producers that come and go take bounded memory`(changesWindow: Bool) {
        let run = Runner()
        var sizes: [Int] = []
        for number in 100..<400 {
            run.values("XADD x MAXLEN 0 IDMP p\(number) m * a b")
            if changesWindow {
                run.values("XCFGSET x IDMP-MAXSIZE \(number)")
            } else {
                run.advance(10_000)
            }
            sizes.append(run.context.keyspace.logicalBytes(run.handle))
        }
        #expect(sizes[299] < 2 * sizes[20])
        run.context.keyspace.checkInvariants()
    }

    @Test func `only an import may give the id of an idempotent message`() {
        let run = Runner()
        #expect(run.values("XADD x IDMP p m 1000001 a b").hasPrefix("-ERR syntax"))
        run.context.keyspace.limits.expiry = .suspended
        run.values("XADD x IDMP p m 1000001 a b; XADD x IDMP p m 1000002 a b")
        #expect(run.values("XADD x IDMP p m * a b") == "1000002-0")
        run.context.keyspace.checkInvariants()
    }

    private func used() -> Runner {
        let run = Runner.delivered(3)
        run.values(
            "XCFGSET x IDMP-MAXSIZE 7; XADD x IDMP p m * a b; XDEL x 1000000; XNACK x g FAIL IDS 2 3 1"
        )
        return run
    }

    enum Way: CaseIterable { case payload, pieces, rollback }

    @Test(arguments: Way.allCases) func `producers and released entries survive`(way: Way) throws {
        let source = used()
        let payload = source.context.keyspace.dump(source.handle).copyBytes()
        let run = way == .rollback ? used() : Runner()
        switch way {
        case .payload: #expect(run.restore(payload) == "+OK\r\n")
        case .pieces:
            let value = try DumpedValue(payload: payload.span)
            try value.build(Array("x".utf8), inPiecesOf: 100) {
                #expect(!run.run($0).hasPrefix("-"))
            }
        case .rollback:
            run.context.keyspace.beginSpeculation()
            run.values("XCFGSET x IDMP-MAXSIZE 8; XADD x IDMP p m * a b")
            _ = run.claim("0")
            run.context.keyspace.endSpeculation()
        }
        #expect(run.values("XINFO STREAM x FULL") == source.values("XINFO STREAM x FULL"))
        #expect(run.values("XADD x IDMP p m * a b") == "1000000-0")
        #expect(run.claim("1") == "x 3-0 a b :1000000 :1 1-0 a b :1000000 :1")
        run.context.keyspace.checkInvariants()
    }

    @Test(arguments: [false, true])
    func `older servers get released entries under an empty name`(isNameTaken: Bool) {
        let source = used()
        if isNameTaken { _ = source("XCLAIM", "x", "g", "", "0", "2") }
        let payload = source.context.keyspace.dump(source.handle, .redis).copyBytes()
        #expect(payload[0] == DumpFormat.ValueType.stream.rawValue)
        let run = Runner()
        #expect(run.restore(payload) == "+OK\r\n")
        #expect(run.values("XPENDING x g IDLE 1 - + 9") == "1-0 :1000000 :1 3-0 :1000000 :1")
    }

    @Test func `the replica of a large stream follows releases, also of deleted entries`() throws {
        let (source, replica) = (Runner.delivered(300), Runner())
        var position: ExportPosition?
        for (step, line) in [
            "XLEN x", "XNACK x g FAIL IDS 1 7", "XDEL x 8; XNACK x g FAIL IDS 1 8",
        ].enumerated() {
            source.values(line)
            var update = ReplicaUpdate(
                of: Array("x".utf8), temporary: [], from: position, elementBytesMax: .max)
            update.write(
                source.handle, in: source.context.keyspace, .redis, newLog: 1)
            position = update.position
            let bytes = update.output.bytes.copyBytes()
            #expect((bytes.count > 1000) == (step != 1))
            var parser = ReplyParser()
            parser.append(bytes)
            while let command = try parser.next() {
                _ = replica.run(command.elements.map { $0.bytes! })
            }
            let digests = [source, replica].map {
                $0.context.keyspace.contentDigest($0.handle, at: 0)
            }
            #expect(digests[0] == digests[1])
        }
    }

    @Test func `a standby gets releases as small changes, also of deleted entries`() throws {
        let (source, replica) = (Runner.delivered(300), Runner())
        (replica.context.importID, replica.context.keyspace.limits.importID) = (1, 1)
        let transfer = KeyTransfer(sendsImages: true)
        var position: KeyTransfer.Position?
        var sizes: [Int] = []
        for line in ["XLEN x", "XNACK x g FAIL IDS 1 7", "XDEL x 8; XNACK x g FAIL IDS 1 8"] {
            source.values(line)
            _ = transfer.add(
                Array("x".utf8), in: 0, of: source.context, temporary: [], position: &position)
            sizes.append(transfer.byteCount)
            var parser = ReplyParser()
            parser.append(transfer.take())
            while let command = try parser.next() {
                _ = replica.run(command.elements.map { $0.bytes! })
            }
            let dumps = [source, replica].map { $0.context.keyspace.dump($0.handle).copyBytes() }
            #expect(dumps[0] == dumps[1])
        }
        #expect(sizes.map { $0 > 5000 } == [true, false, false], "\(sizes)")
    }

    @Test func `a damaged payload is refused or gives a sound stream`() {
        let source = used()
        let payload = source.context.keyspace.dump(source.handle).copyBytes()
        let value = Array(payload.dropLast(DumpFormat.footerBytes))
        for position in value.indices.suffix(60) {
            for byte: UInt8 in [0, 1, 2, 0x81] {
                var damaged = value
                damaged[position] = byte
                var writer = DumpWriter()
                writer.append(raw: damaged.span)
                let run = Runner()
                let reply = run.restore(writer.finish().copyBytes())
                #expect(run.values("EXISTS x") == (reply == "+OK\r\n" ? ":1" : ":0"))
                _ = run.claim("0")
                run.context.keyspace.checkInvariants()
            }
        }
    }
}
