public import Commands
public import RESP

/// A module of Redis 8 whose type is built into Skein. Client libraries look for its name before they use its commands.
public struct BuiltInModule: Sendable {
    public let name: String
    /// The ACL category of the module's commands.
    public let category: CommandCategories

    public static let all = CommandTable.features.compactMap { $0.module.map(Self.init) }
    private static let version: Int64 = 80000

    /// Its line in INFO.
    public var infoLine: String {
        "module:name=\(name),ver=\(Self.version),api=1,filters=0,usedby=[],using=[],options=[]"
    }

    /// Writes the list for MODULE LIST and HELLO.
    public static func writeAll(to reply: inout ReplyWriter) {
        reply.array(all.count)
        for module in all {
            reply.map(4)
            reply.field("name", module.name)
            reply.field("ver", integer: version)
            reply.field("path", "")
            reply.bulk("args")
            reply.emptyArray()
        }
    }
}
