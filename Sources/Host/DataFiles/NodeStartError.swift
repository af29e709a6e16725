/// Why a node could not start; one line for the operator.
public struct NodeStartError: Error, Sendable, CustomStringConvertible {
    public let description: String

    public init(_ reason: some CustomStringConvertible) { description = reason.description }

    /// A problem with the contents of the data directory.
    public init(_ reason: some CustomStringConvertible, in directory: String) {
        description = "dir \(directory): \(reason)"
    }
}
