internal import Glibc

/// A running program whose standard input is a socket, so that it notices when this process exits. It inherits the environment.
public struct ChildProcess: Sendable {
    /// Its process id.
    public let id: Int32
    /// This process's end of the socket.
    public let socket: Int32

    /// Starts `words[0]`, which is looked up in `PATH`. Throws if that fails.
    ///
    /// - Parameters:
    ///   - inOwnGroup: whether it leads a new process group, which Ctrl-C does not reach.
    ///   - advice: follows the program's name in the error.
    public init(_ words: [String], inOwnGroup: Bool = false, advice: String = "")
        throws(ObjectStoreError)
    {
        var ends: [Int32] = [-1, -1]
        guard
            socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0
        else { throw ObjectStoreError(errno, "create", "a socket") }
        defer { close(ends[1]) }
        var (actions, attributes) = (posix_spawn_file_actions_t(), posix_spawnattr_t())
        posix_spawn_file_actions_init(&actions)
        posix_spawnattr_init(&attributes)
        let arguments: [UnsafeMutablePointer<CChar>?] = words.map { strdup($0) } + [nil]
        defer {
            posix_spawn_file_actions_destroy(&actions)
            posix_spawnattr_destroy(&attributes)
            for argument in arguments { free(argument) }
        }
        posix_spawn_file_actions_adddup2(&actions, ends[1], STDIN_FILENO)
        if inOwnGroup { posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETPGROUP)) }
        var id: pid_t = 0
        let code = posix_spawnp(&id, words[0], &actions, &attributes, arguments, environ)
        guard code == 0 else {
            close(ends[0])
            throw ObjectStoreError(code, "start", words[0] + advice)
        }
        self.id = id
        socket = ends[0]
    }

    /// Closes the socket, and waits for the process to end. Call it at most once.
    public func closeAndWait() {
        close(socket)
        while waitpid(id, nil, 0) < 0, errno == EINTR {}
    }
}

/// The path of the program with this name in the running program's directory, or else the name, to look up in `PATH`.
public func programBesideThisOne(_ name: String) -> String {
    var path = [UInt8](repeating: 0, count: Int(PATH_MAX))
    _ = readlink("/proc/self/exe", &path, Int(PATH_MAX))
    let folder = path.prefix(path.lastIndex(of: UInt8(ascii: "/")) ?? 0)
    let beside = String(decoding: folder, as: UTF8.self) + "/" + name
    return access(beside, X_OK) == 0 ? beside : name
}
