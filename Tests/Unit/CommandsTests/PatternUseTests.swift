import Bytes
import RESP
import Testing

@testable import Commands

struct PatternUseTests {
    private let run = Runner()

    init() { _ = run("JSON.SET", "a", "$", #"["x","y"]"#) }

    /// Executes a read as part of a log entry.
    private func read(_ pattern: String) -> (reply: String, charge: Int) {
        let bytes = Array("JSON.GETa$[?@=~'\(pattern)']".utf8)
        let ranges = [(0, 8), (8, 1), (9, bytes.count - 9)].map {
            ArgumentRange(offset: $0, count: $1)
        }
        let request = Request(bytes: bytes.span, ranges: ranges.span)
        run.context.mode = .apply
        run.context.lookedAt = 0
        run.context.reply.bytes.removeAll()
        if case .found(let spec) = CommandTable.resolve(request) {
            _ = spec.run(&run.context, request)
        }
        let reply = run.context.reply.bytes.copyBytes()
        return (String(decoding: reply, as: UTF8.self), run.context.lookedAt)
    }

    @Test func `what a pattern finds does not change the work that is left for writes`() {
        let refused = read("y")
        #expect(refused.reply.hasPrefix("-ERR =~") && run.context.nondeterministicReads == .refused)
        run.context.nondeterministicReads = .allowed
        #expect(read("y") == (bulk(#"["y"]"#), refused.charge))
        #expect(read("z") == (bulk("[]"), refused.charge))
        #expect(run.context.nondeterministicReads == .used)
        #expect(run("JSON.DEL", "a", "$[?@=~'y']").hasPrefix("-ERR =~"))
    }

    @Test func `the patterns of a transaction share a limit`() {
        run.context.nondeterministicReads = .allowed
        for _ in 0..<9 { _ = read(String(repeating: "z", count: 1000)) }
        #expect(read("z").reply.hasPrefix("-ERR"))
        run.context.nondeterministicReads = .allowed
        #expect(read("z").reply == bulk("[]"))
    }
}
