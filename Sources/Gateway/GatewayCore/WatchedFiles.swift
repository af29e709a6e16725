internal import Foundation
public import Logging
internal import NIOConcurrencyHelpers

/// A value made from files, and made again when one of them has changed. If that fails, the old value stays.
public final class WatchedFiles<Value: Sendable>: Sendable {
    private struct State {
        var value: Value
        var versions: [[Int]]
        var checkedAt = ContinuousClock.now
    }

    private let paths: [String]
    private let load: @Sendable () throws -> Value
    private let logger: Logger
    private let state: NIOLockedValueBox<State>

    /// Throws what `load` throws.
    public init(_ paths: [String], _ logger: Logger, load: @escaping @Sendable () throws -> Value)
        throws
    {
        self.paths = paths
        self.logger = logger
        self.load = load
        let versions = Self.versions(of: paths)
        state = NIOLockedValueBox(State(value: try load(), versions: versions))
    }

    /// Looks at the files at most once a second.
    public var value: Value {
        state.withLockedValue { state in
            guard state.checkedAt + .seconds(1) <= .now else { return state.value }
            state.checkedAt = .now
            let versions = Self.versions(of: paths)
            guard versions != state.versions else { return state.value }
            state.versions = versions
            do { state.value = try load() } catch {
                logger.warning("\(paths) not reloaded: \(error)")
            }
            return state.value
        }
    }

    private static func versions(of paths: [String]) -> [[Int]] {
        paths.map { path in
            var status = stat()
            return stat(path, &status) == 0
                ? [
                    Int(status.st_ino), status.st_size, status.st_ctim.tv_sec,
                    status.st_ctim.tv_nsec,
                ] : []
        }
    }
}
