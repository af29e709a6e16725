import Foundation
import RESP
import Scripting
import TestSupport
import Testing

/// Runs the scripts of the differential tests here and in redis-server, and compares the replies.
@Suite(.enabled(if: isInstalled("redis-server"))) struct ComparisonTests {
    private struct Script {
        var words: [[UInt8]]

        /// - Parameter text: what is behind `===`: the command, keys and arguments in the first line.
        init(_ text: Substring) {
            let end = text.firstIndex(of: "\n")!
            var words = text[..<end].split(separator: " ").map(String.init)
            let command = words.first == "EVAL_RO" ? words.removeFirst() : "EVAL"
            let keys = words.prefix { $0 != ":" }
            let body = text[text.index(after: end)...].trimmingSuffix("\n")
            let arguments = words.dropFirst(keys.count + 1)
            self.words = ([command, body, String(keys.count)] + keys + arguments).map {
                Array($0.utf8)
            }
        }
    }

    @Test(arguments: [RESPVersion.two, .three])
    func `replies equal those of redis-server`(version: RESPVersion) throws {
        let table = repositoryRoot.appending(path: "Tests/Tools/differential/scripts.txt")
        let scripts = ("\n" + (try String(contentsOf: table, encoding: .utf8)))
            .split(separator: "\n===", omittingEmptySubsequences: false).dropFirst().map(
                Script.init)
        #expect(scripts.count > 400)
        let redis = try RedisServer()
        _ = redis.call([Array("HELLO".utf8), Array("\(version.rawValue)".utf8)])
        let run = ScriptRunner()
        run.call.version = version
        for script in scripts {
            let expected = String(decoding: redis.call(script.words), as: UTF8.self)
            let text = String(decoding: script.words[1], as: UTF8.self)
            #expect(run(script.words) == expected, "\(text)")
        }
    }
}

extension StringProtocol {
    fileprivate func trimmingSuffix(_ character: Character) -> String {
        var end = endIndex
        while end > startIndex, self[index(before: end)] == character { end = index(before: end) }
        return String(self[..<end])
    }
}
