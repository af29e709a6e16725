/// A line of redis.log.
public struct ScriptLogLine: Sendable, Equatable {
    /// From 0 (debug) to 3 (warning).
    public let level: Int
    public let text: [UInt8]

    public init(level: Int, text: [UInt8]) {
        self.level = level
        self.text = text
    }
}
