public import Bytes
internal import NodeCore
public import RESP

/// Replies to commands that concern the connection.
public enum NodeReplies {
    public static func time(_ now: ClockReading, to reply: inout ReplyWriter) {
        reply.array(2)
        reply.bulk(decimal: now.wall / 1000)
        reply.bulk(decimal: now.wall % 1000 * 1000 + now.wallMicroseconds)
    }

    static func hello(
        id: Int64, version: RESPVersion, mode: String, to reply: inout ReplyWriter
    ) {
        reply.map(7)
        reply.bulk("server")
        reply.bulk("redis")
        reply.bulk("version")
        reply.bulk(ServerVersion.redis)
        reply.bulk("proto")
        reply.integer(Int64(version.rawValue))
        reply.bulk("id")
        reply.integer(id)
        reply.bulk("mode")
        reply.bulk(mode)
        reply.bulk("role")
        reply.bulk("master")
        reply.bulk("modules")
        reply.emptyArray()
    }

    public static func help(_ lines: [String], to reply: inout ReplyWriter) {
        reply.array(lines.count)
        for line in lines { reply.simple(Array(line.utf8).span) }
    }
}
