// This target uses C pointers everywhere, so strict memory safety is off: with it, every line would
// be marked `unsafe`. Handle.swift (lifetimes) and Transport.swift (bytes) describe the rules that
// keep the code safe.
internal import CLibuv
internal import Glibc

/// A failed libuv call: the operation, and libuv's error code.
public struct UVError: Error, Equatable, Sendable, CustomStringConvertible {
    /// libuv's code; on Unix the negated errno.
    public let code: Int32
    /// The operation, for the log line: "bind 127.0.0.1:6379".
    public let operation: String

    /// The reason of a failure that libuv has no code for.
    private var detail: String?

    /// A failure of TLS, or of a protocol above it.
    public init(_ operation: String, because reason: String) {
        self.init(code: -EPROTO, operation: operation)
        detail = reason
    }

    public init(code: Int32, operation: String) {
        self.code = code
        self.operation = operation
    }

    /// The symbolic name, such as `EADDRINUSE`.
    public var name: String { String(cString: uv_err_name(code)) }

    /// libuv's text, such as "address already in use".
    public var reason: String { detail ?? String(cString: uv_strerror(code)) }

    public var description: String {
        "\(operation): \(reason)" + (detail == nil ? " (\(name))" : "")
    }
}

/// Throws if `status`, the result of a libuv call, is an error.
@discardableResult
func check(_ status: Int32, _ operation: @autoclosure () -> String) throws(UVError) -> Int32 {
    guard status < 0 else { return status }
    throw UVError(code: status, operation: operation())
}
