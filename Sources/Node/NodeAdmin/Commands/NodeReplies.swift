internal import Bytes
internal import NodeCore
internal import RESP

/// Replies that need no state: LOLWUT and DEBUG PROTOCOL.
enum NodeReplies {
    /// LOLWUT: a skein of geese, and the versions.
    static func lolwut(_ request: NodeRequest, to reply: inout ReplyWriter) {
        if request.count > 2, request.word(1) == "version", request.integer(2) == nil {
            return reply.error("ERR value is not an integer or out of range")
        }
        let geese = (-4...4).map { String(repeating: " ", count: 6 * (4 - abs($0))) + "-v-\n" }
            .joined()
        let text = Array(
            "\(geese)\nThey take turns leading. Skein \(ServerVersion.skein), Redis ver. \(ServerVersion.redis)\n"
                .utf8)
        reply.verbatim(text.span)
    }

    /// DEBUG PROTOCOL: a sample of one type of reply. The test suites of client libraries know these values.
    static func sample(of type: String, to reply: inout ReplyWriter) {
        let samples =
            [
                "string": ("$11\tHello World", nil), "integer": (":12345", nil),
                "double": ("$5\t3.141", ",3.141"),
                "bignum": (
                    "$37\t1234567999999999999999999999999999999",
                    "(1234567999999999999999999999999999999"
                ),
                "null": ("$-1", "_"), "array": ("*3\t:0\t:1\t:2", nil),
                "set": ("*3\t:0\t:1\t:2", "~3\t:0\t:1\t:2"),
                "map": ("*6\t:0\t:0\t:1\t:1\t:2\t:0", "%3\t:0\t#f\t:1\t#t\t:2\t#f"),
                "true": (":1", "#t"), "false": (":0", "#f"),
                "verbatim": (
                    "$25\tThis is a verbatim\nstring", "=29\ttxt:This is a verbatim\nstring"
                ),
                "attrib": (
                    "$39\tSome real reply following the attribute",
                    "|1\t$14\tkey-popularity\t*2\t$7\tkey:123\t:90\t$39\tSome real reply following the attribute"
                ),
                "push": (
                    "-ERR RESP2 is not supported by this command",
                    "$40\tSome real reply following the push reply\t>2\t$17\tserver-cpu-usage\t:42"
                ),
            ] as [String: (two: String, three: String?)]
        guard let sample = samples[type] else {
            return reply.error(
                "ERR Wrong protocol type name. The types are array, attrib, bignum, double, false, integer, map, null, push, set, string, true and verbatim"
            )
        }
        for line in (reply.version == .three ? sample.three ?? sample.two : sample.two).split(
            separator: "\t")
        { reply.bytes.append("\(line)\r\n") }
    }
}
