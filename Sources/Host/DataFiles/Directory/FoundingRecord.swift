internal import Bytes
internal import Glibc

/// A file outside the data directory, whose existence says that the node has been a member of a cluster.
///
/// An empty directory cannot tell a first start from a volume that is not mounted. With this record, a node whose
/// directory is empty founds no cluster. It is kept in the first of these places that can be written:
///
/// 1. the file that `SKEIN_FOUNDING_FILE` names;
/// 2. beside the configuration file, without which the node would not start;
/// 3. beside the data directory.
///
/// In the last two places its name includes a checksum of the directory's path, because nodes may share a
/// configuration file and a name. A relative path leads to an empty directory whenever the node is started from another
/// place, so beside the configuration file the checksum is then that of the file, the relative path and the port.
public struct FoundingRecord {
    /// The environment variable with which a service or a container chooses the file.
    public static let variable = "SKEIN_FOUNDING_FILE"

    /// The best place first.
    private let paths: [String]
    private let text: String

    /// - Parameters:
    ///   - node: the node's name.
    ///   - port: its client port.
    ///   - given: the data directory, which must exist.
    ///   - configurationFile: an absolute path; empty if there is no such file.
    public init(node: String, port: Int, directory given: String, configurationFile: String) {
        func place(beside neighbor: String, for identity: String) -> String {
            let checksum = SipHash(key0: 0, key1: 0).hash(Array(identity.utf8).span)
            let name = "\(node)-\(String(checksum >> 32, radix: 16)).founded"
            return "\(DataDirectory.parent(of: neighbor))/\(name)"
        }
        let directory = Self.absoluteKeepingLinks(given)
        var places = [getenv(Self.variable).map { String(cString: $0) } ?? ""]
        if Self.isRegularFile(configurationFile) {
            let identity =
                given.hasPrefix("/") ? directory : "\(configurationFile) \(given) \(port)"
            places.append(place(beside: configurationFile, for: identity))
        }
        places.append(place(beside: directory, for: directory))
        let inside = TextFile.absolute(directory) + "/"
        paths = places.filter { !$0.isEmpty }.map(Self.absoluteKeepingLinks).filter {
            !(TextFile.absolute(DataDirectory.parent(of: $0)) + "/").hasPrefix(inside)
        }
        text = """
            Node \(node) has been a member of a Skein cluster, with its data in \(directory).
            While this file exists, the node founds no other cluster. Delete it only to start afresh.

            """
    }

    /// The path of the record; nil if there is none.
    public var existingPath: String? { paths.first { access($0, F_OK) == 0 } }

    /// Makes sure that the record is durable in the best place. Returns its path if this call has written it.
    ///
    /// - Throws: the problem with the best place, if no place can be written.
    public func write() throws(FileError) -> String? {
        var failure: FileError?
        for path in paths {
            if access(path, F_OK) == 0 { return nil }
            do throws(FileError) {
                let former = existingPath
                try TextFile.replace(path, with: Array(text.utf8))
                // There must be only one file to delete.
                if let former { unlink(former) }
                return path
            } catch { failure = failure ?? error }
        }
        throw failure ?? FileError(operation: "find a place outside", path: "dir", errno: ENOENT)
    }

    private static func isRegularFile(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
    }

    /// A link may lead elsewhere once its volume is missing, so it must not be resolved.
    private static func absoluteKeepingLinks(_ path: String) -> String {
        let whole = path.hasPrefix("/") ? path : "\(TextFile.absolute("."))/\(path)"
        return "/" + whole.split(separator: "/").filter { $0 != "." }.joined(separator: "/")
    }
}
