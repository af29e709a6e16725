/// Why a path cannot be parsed or evaluated.
public enum PathError: Error, Equatable {
    /// The offset counts bytes of the text as it was given.
    case syntax(offset: Int)
    case tooLong
    case tooDeep
    case tooMuchWork
    case tooManyMatches
    case patternInLog
    case patternTooLarge

    /// The whole error reply.
    public var message: String {
        switch self {
        case .syntax(let offset): "ERR Error occurred on position \(offset), invalid JSON path"
        case .tooLong: "ERR The path is longer than \(JSONPath.bytesMax) bytes"
        case .tooDeep: "ERR The path is nested too deeply"
        case .tooMuchWork: "ERR The path would look at too many values"
        case .tooManyMatches: "ERR The path matches more than \(PathBudget.matchesMax) values"
        case .patternInLog:
            "ERR =~ is not supported in writes, in SKEIN.ONCE, or in cross-group transactions"
        case .patternTooLarge: "ERR The regular expression is too large"
        }
    }
}
