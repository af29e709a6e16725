internal import Configuration
internal import Engine
internal import NodeCore

/// The file work that commands ask for. It blocks the loop for a sync or two, and only administrators can cause it.
extension NodeHost {
    func serve(_ request: HostRequest) -> HostReply {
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
            }
            return .done([])
        } catch { return .failed("\(error)") }
    }
}
