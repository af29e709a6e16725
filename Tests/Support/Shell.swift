public import Foundation

/// A command or a step that failed.
public struct CommandFailed: Error, CustomStringConvertible {
    let command: String
    let output: String
    public var description: String { "\(command): \(output)" }

    public init(command: String, output: String) {
        self.command = command
        self.output = output
    }
}

/// Runs a shell command to its end and returns its exit code and output.
public func shell(_ command: String) throws -> (code: Int32, output: String) {
    let process = Process()
    let pipe = Pipe()
    process.executableURL = URL(filePath: "/bin/sh")
    process.arguments = ["-c", command]
    process.standardInput = FileHandle.nullDevice
    process.standardOutput = pipe
    process.standardError = pipe
    try runUnblocked(process)
    let output = String(decoding: pipe.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    process.waitUntilExit()
    return (process.terminationStatus, output)
}

/// Runs a shell command that must succeed.
public func mustRun(_ command: String) throws {
    let (code, output) = try shell(command)
    guard code == 0 else { throw CommandFailed(command: command, output: output) }
}

public func isInstalled(_ command: String) -> Bool {
    (try? shell("command -v \(command)").code) == 0
}

/// Starts a process with no signals blocked. Tests run on threads that block all signals; a child
/// would inherit that, and SIGTERM would never reach it.
public func runUnblocked(_ process: Process) throws {
    var none = sigset_t()
    var before = sigset_t()
    sigemptyset(&none)
    pthread_sigmask(SIG_SETMASK, &none, &before)
    defer { pthread_sigmask(SIG_SETMASK, &before, nil) }
    try process.run()
}
