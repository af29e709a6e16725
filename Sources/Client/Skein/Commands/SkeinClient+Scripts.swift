internal import NIOConcurrencyHelpers

extension SkeinClient {
    /// Programs have few scripts. One that builds them from values must not fill the memory.
    private static let scriptsMax = 1000

    /// Runs a Lua script atomically, and exactly once even if a node fails. Its source is sent only when the cluster lacks it.
    ///
    /// - Throws: `SkeinError`; `refused` if the script does not compile, or ends with an error. What it has written until then
    ///   stays.
    @discardableResult
    public func evaluate(
        _ script: String, keys: [any CommandArgument] = [], arguments: [any CommandArgument] = []
    ) async throws -> Reply {
        let rest: [any CommandArgument] = [keys.count] + keys + arguments
        do {
            return try await write("EVALSHA", [try await digest(of: script)] + rest)
        } catch SkeinError.refused(let error) where Self.meansNotLoaded(error) {
            return try await write("EVAL", [script] + rest)
        }
    }

    /// A user may be allowed EVAL alone.
    private static func meansNotLoaded(_ error: ServerError) -> Bool {
        error.code == "NOSCRIPT"
            || error.code == "NOPERM"
                && ["'script|load'", "'evalsha'"].contains(where: error.message.contains)
    }

    private func digest(of script: String) async throws -> String {
        if let known = scriptDigests.withLockedValue({ $0[script.argumentBytes] }) { return known }
        // Loading it twice does no harm.
        let digest: String = try await read("SCRIPT", ["LOAD", script]).value()
        scriptDigests.withLockedValue { digests in
            if digests.count >= Self.scriptsMax { digests.removeAll() }
            digests[script.argumentBytes] = digest
        }
        return digest
    }

    /// Calls a function of a library that was loaded with FUNCTION LOAD, exactly once.
    ///
    /// - Throws: `SkeinError`; `refused` if there is no such function, or it ends with an error.
    @discardableResult
    public func call(
        function: String, keys: [any CommandArgument] = [], arguments: [any CommandArgument] = []
    ) async throws -> Reply {
        try await write("FCALL", [function, keys.count] + keys + arguments)
    }
}
