internal import Access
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
            case .rewriteConfiguration(let users): return try rewrite(configuration, users: users)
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

    /// CONFIG REWRITE. It changes no included file, so it fails if a user there is out of date.
    private func rewrite(_ configuration: Configuration, users: [[[UInt8]]]?) throws -> HostReply {
        let text = try TextFile.read(configurationFile)
        let filed = try ServerCommand.unchecked(configurationFile)
        let rewritten = configuration.rewriting(text, of: filed, users: users)
        try TextFile.replace(configurationFile, with: Array(rewritten.utf8))
        say(.notice, "configuration-rewritten file=\(configurationFile)")
        guard let users else { return .done([]) }
        let saved = try UserTable(filed)
        let current = try UserTable(
            lines: users, password: configuration.requirepass, hasAllChannels: false)
        let stale = filed.usersIncluded(by: text).filter {
            saved[$0]?.rules.words != current[$0]?.rules.words
        }
        guard !stale.isEmpty else { return .done([]) }
        let names = stale.map { String(decoding: $0, as: UTF8.self) }
        return .failed(
            "all was saved, except for these users, whose lines are in an included file: \(names.joined(separator: ", ")). Remove those lines, and try again"
        )
    }
}
