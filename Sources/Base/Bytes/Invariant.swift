/// Stops the process with `message` if `condition` is false.
///
/// Active in every build, with a message: `precondition` prints none under `-O`. Only for
/// programming errors; for bad input from clients, peers and disks throw or return an error.
@inlinable
@inline(__always)
public func invariant(
    _ condition: @autoclosure () -> Bool, _ message: @autoclosure () -> String,
    file: StaticString = #fileID, line: UInt = #line
) {
    if !condition() {
        invariantFailed(message(), file: file, line: line)
    }
}

/// Reports a broken invariant and stops the process.
@inline(never)
public func invariantFailed(_ message: String, file: StaticString = #fileID, line: UInt = #line)
    -> Never
{
    CrashContext.note(failure: "\(message) (\(file):\(line))")
    fatalError("invariant broken: \(message)", file: file, line: line)
}
