internal import DataFiles
internal import Directives
internal import Engine
internal import NodeCore
internal import Settings

/// The work that commands ask for. That on files blocks the loop for a sync or two, and only administrators can cause it.
extension NodeHost {
    /// Returns nil if the result comes later, or never.
    func serve(_ request: HostRequest, for session: SessionID) -> HostReply? {
        let configuration = engine.configuration
        do {
            switch request {
            case .rewriteConfiguration(let users):
                let text = configuration.rewriting(
                    try TextFile.read(configurationFile),
                    of: try ServerCommand.unchecked(configurationFile), users: users)
                try TextFile.replace(configurationFile, with: Array(text.utf8))
                say(.notice, "configuration-rewritten file=\(configurationFile)")
            case .loadCredentials(let changed): try reloadCredentials(changed)
            case .readUsers: return .done(try TextFile.bytes(configuration.access.file))
            case .writeUsers(let text): try TextFile.replace(configuration.access.file, with: text)
            case .exchange(let host, let port, let commands, let replies, let timeout):
                exchanges.begin(
                    host: host, port: port, commands: commands, replies: replies, timeout: timeout
                ) { [unowned self] in
                    engine.hostReplied($0, to: session)
                }
                return nil
            case .shutdown:
                shutDown(reason: "SHUTDOWN")
                return nil
            }
            return .done([])
        } catch { return .failed("\(error)") }
    }
}
