internal import Foundation

/// The node that has started this process.
public enum Parent {
    /// For `SKEIN.PROXY`. Nil if the process was started by hand.
    public static let secret = environment("SKEIN_GATEWAY_TOKEN")

    /// The node puts its variables before those that it has inherited, and `getenv` finds the first.
    public static func environment(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
    }

    /// Terminates the process like SIGTERM once standard input is closed.
    public static func watchInput() {
        Thread.detachNewThread {
            while !FileHandle.standardInput.availableData.isEmpty {}
            kill(getpid(), SIGTERM)
        }
    }
}
