internal import Access
internal import Bytes
public import Commands
public import NodeCore
internal import RESP

extension Clients {
    /// HOTKEYS and its subcommands, as in Redis 8.8.
    public mutating func profileKeys(
        _ index: Int, _ command: NodeCommand.ProfileCommand, _ request: NodeRequest,
        _ context: inout NodeContext
    ) -> NodeCommandStep? {
        let profile = dispatcher.keyProfile
        profile?.stopIfDue(context)
        let isActive = profile?.isActive == true
        var error: String?
        switch command {
        case .start where isActive: error = "ERR hotkey tracking session already in progress"
        case .start:
            var options = KeyProfileOptions()
            error = options.parse(request, isInClusterMode: sessions[index].isInClusterMode)
            if error == nil { dispatcher.keyProfile = KeyProfile(options, context) }
        case .stop where isActive: profile?.stop(context)
        case .stop: return reply(index, &context) { $0.null() }
        case .reset where isActive:
            error = "ERR hotkey tracking session in progress, stop tracking first"
        case .reset: dispatcher.keyProfile = nil
        case .get:
            guard let profile else { return reply(index, &context) { $0.null() } }
            var writer = ReplyWriter(version: sessions[index].resp)
            profile.write(for: context.access.users[userName(index)], to: &writer, context)
            let bytes = writer.bytes.copyBytes()
            return reply(index, &context) { $0.raw(bytes.span) }
        case .help:
            return reply(index, &context) {
                $0.help([
                    "HOTKEYS <subcommand>:",
                    "START METRICS <count> [CPU] [NET] [COUNT <keys>] [DURATION <seconds>] [SAMPLE <ratio>] [SLOTS <count> <slot> ...]",
                    "STOP", "GET", "RESET",
                ])
            }
        }
        return reply(index, error, &context)
    }
}
