import Skein

/// A pair to store, as requests spell it.
struct Pair: Decodable {
    var key: String
    var value: String
    /// Seconds.
    var ttl: Double?
    /// How this pair is written, if not as the request says.
    var encoding: Encoding?

    func command(_ encoding: Encoding) throws -> KeyCommand {
        let encoding = self.encoding ?? encoding
        let key = try encoding.decode(key)
        var words: [any CommandArgument] = [key, try encoding.decode(value)]
        if let ttl {
            guard ttl >= 0.001, ttl < 1e10 else {
                throw Failure(.badRequest, "\"ttl\" must be at least 0.001 and below 1e10 seconds")
            }
            words += ["PX", Int((ttl * 1000).rounded())] as [any CommandArgument]
        }
        return KeyCommand(key: key, command: Command("SET", words))
    }
}

/// A command with a single key.
struct KeyCommand {
    var key: [UInt8]
    var command: Command
}

extension SkeinClient {
    /// Sends all commands at once, except that a key's next command waits for the one before: the order within a pipeline
    /// can change when a node fails. Once the cluster cannot be reached, the rest is not tried.
    func executeInOrder(_ commands: [KeyCommand]) async -> [Result<Reply, SkeinError>] {
        var outcomes: [Result<Reply, SkeinError>] = []
        while outcomes.count < commands.count {
            var keys: Set<[UInt8]> = []
            let next = commands[outcomes.count...].prefix { keys.insert($0.key).inserted }
            do {
                outcomes += try await pipeline(next.map(\.command))
            } catch {
                let error = error as? SkeinError ?? .notExecuted("\(error)")
                outcomes += next.map { _ in .failure(error) }
            }
            if outcomes.contains(where: \.isReplyless) {
                let rest = SkeinError.notExecuted("an earlier operation got no reply")
                outcomes += commands[outcomes.count...].map { _ in .failure(rest) }
            }
        }
        return outcomes
    }
}

extension Result<Reply, SkeinError> {
    fileprivate var isReplyless: Bool {
        switch self {
        case .success, .failure(.refused): false
        case .failure: true
        }
    }
}
