internal import CCommit
internal import NodeCore

/// The version of this build, and its commit if the build script passed one.
enum BuildVersion {
    private static let told = String(cString: skein_commit())
    private static let dirtyMark = "-dirty"

    /// Empty if the build did not know its commit.
    static let commit =
        told == "unknown" ? "" : isModified ? String(told.dropLast(dirtyMark.count)) : told

    /// Whether the sources differed from the commit.
    static let isModified = told.hasSuffix(dirtyMark)

    /// The commit for display.
    static var label: String { told }

    /// The output of `--version`.
    static var text: String {
        "skein-server \(ServerVersion.skein) commit=\(label) redis_version=\(ServerVersion.redis)"
    }
}
