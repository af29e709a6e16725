import Bytes
import Commands
import RESP
import Slots
import Store

/// A cursor of eight bytes, the length of a chunk in one byte, the chunk, and a filter's header.
func fuzzLoadChunk(_ input: [UInt8]) -> Bool {
    guard input.count > 9 else { return false }
    let cursor = input.withUnsafeBytes { $0.loadUnaligned(as: Int64.self) }
    let (rest, length) = (input.dropFirst(9), Int(input[8]))
    let replica = FuzzedReplica()
    guard replica.run("BF.LOADCHUNK k 1", Array(rest.dropFirst(length))) != nil else {
        return false
    }
    defer { replica.use("k") }
    return replica.run("BF.LOADCHUNK k \(cursor)", Array(rest.prefix(length))) != nil
}

/// The payload of a module's value. The footer is added here: mutations would not find a checksum.
func fuzzRestore(_ input: [UInt8]) -> Bool {
    guard input.first == 7 else { return false }
    let body = input + [10, 0]
    let checksum = withUnsafeBytes(of: CRC64.checksum(body.span).littleEndian) { Array($0) }
    let replica = FuzzedReplica()
    guard replica.run("RESTORE k 0", body + checksum) != nil else { return false }
    replica.use("k")
    return true
}

/// Commands of JSON and Bloom filters, one on each line, with spaces between their words.
func fuzzCommands(_ input: [UInt8]) -> Bool {
    let replica = FuzzedReplica()
    replica.context.reply.version = input.count.isMultiple(of: 2) ? .two : .three
    let replies = input.split(separator: UInt8(ascii: "\n")).prefix(12)
        .filter { $0.starts(with: "JSON.".utf8) || $0.starts(with: "BF.".utf8) }
        .map { replica.run(words: $0.split(separator: UInt8(ascii: " ")).map(Array.init)) }
    replica.use("k")
    replica.use("f")
    return !replies.contains(nil)
}

/// Executes commands as log entries, with little memory and work left so that each input is quick.
private final class FuzzedReplica {
    var context = CommandContext(
        keyspace: Keyspace(
            ranges: [.all], hash: SipHash(key0: 1, key1: 2), limits: EncodingLimits()))

    init() {
        context.mode = .apply
        context.allocation.beginEntry(
            with: context.allocation.ceilings(inTerm: 1, soft: 256 << 10, hard: 256 << 10))
    }

    /// Whatever was accepted must work as a filter, if it is one, and survive DUMP and RESTORE.
    func use(_ key: String) {
        for item in 0..<3 where run("BF.ADD \(key) \(item)") != nil {
            let reply = run("BF.EXISTS \(key) \(item)")!
            invariant("1t".utf8.contains(reply[1]), "a false negative")
        }
        for command in ["BF.INFO \(key)", "BF.DEBUG \(key)", "BF.SCANDUMP \(key) 1"] {
            _ = run(command)
        }
        context.keyspace.checkInvariants()
        guard let payload = dump(key) else { return }
        let other = FuzzedReplica()
        other.context.allocation.beginEntry(with: nil)
        _ = other.run("RESTORE k 0", payload)
        invariant(other.dump("k") == payload, "the value cannot be restored")
    }

    private func dump(_ key: String) -> [UInt8]? {
        let payload = run("DUMP \(key)")!.drop { $0 != UInt8(ascii: "\n") }.dropFirst().dropLast(2)
        return payload.isEmpty ? nil : Array(payload)
    }

    func run(_ command: String, _ data: [UInt8]...) -> [UInt8]? {
        run(
            words: command.utf8.split(separator: UInt8(ascii: " ")).map(Array.init) + data,
            work: nil)
    }

    /// Returns the reply, or nil for an error, which must have changed nothing.
    func run(words: [[UInt8]], work: Int? = 100_000) -> [UInt8]? {
        var bytes: [UInt8] = []
        var ranges: [ArgumentRange] = []
        for word in words {
            ranges.append(ArgumentRange(offset: bytes.count, count: word.count))
            bytes += word
        }
        let request = Request(bytes: bytes.span, ranges: ranges.span)
        guard case .found(let spec) = CommandTable.resolve(request), spec.handler != nil else {
            return nil
        }
        let before = spec.isWrite ? context.keyspace.stateHash() : nil
        context.lookedAt = work.map { CommandContext.lookedAtMax - $0 } ?? 0
        context.reply.bytes.removeAll()
        _ = spec.run(&context, request)
        let reply = context.reply.bytes.copyBytes()
        guard reply[0] == UInt8(ascii: "-") else { return reply }
        invariant(!spec.isWrite || context.keyspace.stateHash() == before, "an error changed a key")
        return nil
    }
}
