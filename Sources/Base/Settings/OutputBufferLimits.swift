internal import Bytes

/// `client-output-buffer-limit`: how many bytes of replies may wait for a client, by class of
/// client.
public struct OutputBufferLimits: Sendable, Equatable {
    /// The limits of one class; 0 means no limit.
    public struct Limit: Sendable, Equatable {
        /// Beyond this a client is disconnected at once.
        public var hardBytes: Int
        /// A client is disconnected if it stays beyond this for `softSeconds`.
        public var softBytes: Int
        public var softSeconds: Int

        public init(hardBytes: Int, softBytes: Int, softSeconds: Int) {
            self.hardBytes = hardBytes
            self.softBytes = softBytes
            self.softSeconds = softSeconds
        }
    }

    /// Ordinary clients. Redis has no limit here, so one client that stops reading could use all
    /// memory and kill the node.
    public var normal = Limit(hardBytes: 1 << 30, softBytes: 256 << 20, softSeconds: 60)
    /// Redis's replicas. Skein has no such clients: peers have their own flow control.
    public var replica = Limit(hardBytes: 256 << 20, softBytes: 64 << 20, softSeconds: 60)
    /// Clients with subscriptions.
    public var pubsub = Limit(hardBytes: 32 << 20, softBytes: 8 << 20, softSeconds: 60)

    public init() {}

    /// The value in the format of CONFIG GET.
    public var text: String {
        func text(_ name: String, _ limit: Limit) -> String {
            "\(name) \(limit.hardBytes) \(limit.softBytes) \(limit.softSeconds)"
        }
        return "\(text("normal", normal)) \(text("slave", replica)) \(text("pubsub", pubsub))"
    }

    /// Sets the limits of the classes in `words`, four words each; errors as in Redis.
    public mutating func change(_ words: [String]) throws(ValueError) {
        guard !words.isEmpty, words.count % 4 == 0 else {
            throw ValueError("Wrong number of arguments in buffer limit configuration.")
        }
        for i in stride(from: 0, to: words.count, by: 4) {
            let field: WritableKeyPath<OutputBufferLimits, Limit>
            switch words[i].asciiLowercased() {
            case "normal": field = \.normal
            case "slave", "replica": field = \.replica
            case "pubsub": field = \.pubsub
            default:
                throw ValueError("Invalid client class specified in buffer limit configuration.")
            }
            guard let hard = memoryValue(words[i + 1]), let soft = memoryValue(words[i + 2]),
                let seconds = strictInteger(words[i + 3]), seconds >= 0
            else {
                throw ValueError(
                    "Error in hard, soft or soft_seconds setting in buffer limit configuration.")
            }
            self[keyPath: field] = Limit(hardBytes: hard, softBytes: soft, softSeconds: seconds)
        }
    }
}
