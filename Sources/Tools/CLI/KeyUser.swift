internal import ArchiveFormat
internal import Archiver
internal import DataFiles
internal import Glibc
internal import ObjectStorage
internal import Server
internal import Settings
internal import ToolSupport

/// A node on this machine that names a key file, for `skein secret retire`.
struct KeyUser {
    private let configuration: Configuration
    /// Where its relative paths begin.
    private let workingDirectory: String
    private let keyFile: String
    let isRunning: Bool

    /// The running nodes that name the file, and the stopped ones whose configuration is given or in a usual place.
    static func all(of file: String, configurations: [String]) throws -> [KeyUser] {
        let file = resolved(file) ?? file
        func user(_ arguments: [String], in directory: String, isRunning: Bool = false) throws
            -> KeyUser
        {
            let previous = open(".", O_RDONLY)
            defer { _ = (fchdir(previous), close(previous)) }
            // The file and its includes may have relative paths.
            _ = chdir(directory)
            return KeyUser(
                configuration: try ServerCommand.configuration(arguments).0,
                workingDirectory: directory, keyFile: file, isRunning: isRunning)
        }
        var users: [KeyUser] = []
        for process in paths(matching: "/proc/[0-9]*") {
            let line = (try? TextFile.read(process + "/cmdline")) ?? ""
            let words = line.split(separator: "\0", omittingEmptySubsequences: false).dropLast()
                .map(String.init)
            guard words.first?.hasSuffix("skein-server") == true, !words.contains("-"),
                let found = try? user(
                    Array(words.dropFirst()), in: process + "/cwd", isRunning: true)
            else { continue }
            users.append(found)
        }
        let folder = file[..<(file.lastIndex(of: "/") ?? file.startIndex)]
        let usual = paths(matching: "\(folder)/*.conf") + paths(matching: "/etc/skein/*.conf")
        let stopped =
            try configurations.map { try user([$0], in: ".") }
            + usual.compactMap { try? user([$0], in: ".") }
        users += stopped.filter { node in !users.contains { $0.directory == node.directory } }
        return users.filter {
            [
                $0.configuration.encryptionKeyFile, $0.configuration.archiveKeyFile,
                $0.configuration.peerSecurity.secretFile,
            ].contains(where: $0.isKeyFile)
        }
    }

    /// Throws unless the keys open the node's directory and archives, as far as the file is meant for them.
    func check(remaining keys: KeyFile, _ login: Login) throws {
        let name = configuration.nodeName
        if isKeyFile(configuration.encryptionKeyFile), let directory,
            !DirectoryKey.opens(directory, with: keys)
        {
            throw ConnectionError(
                "the directory of \(name) needs an old key, or cannot be read. Start the node, and wait until it logs directory-key-rewrapped"
            )
        }
        guard isKeyFile(configuration.archiveKeyFile) else { return }
        for url in try archiveURLs(login) where !url.isEmpty {
            guard
                let identity = try ArchiveReader.identity(
                    in: ObjectStores.open(url, readOnly: true)), identity.isEncrypted,
                (try? identity.envelope(keys: keys.keys)) == nil
            else { continue }
            throw ConnectionError(
                "the archive \(url) needs an old key. Copy this file to all nodes of the cluster that writes it, and wait a few seconds"
            )
        }
    }

    /// CONFIG SET may have replaced those of the file.
    private func archiveURLs(_ login: Login) throws -> [String] {
        guard isRunning else {
            return [configuration.archive.url, configuration.archive.standbyOf]
        }
        let address = configuration.bind[0].address
        let node = try login.connect(
            host: ["*", "0.0.0.0"].contains(address) ? "127.0.0.1" : address,
            port: configuration.clientPort, seconds: 5)
        if !configuration.requirepass.isEmpty {
            _ = try? node.call(["AUTH", configuration.requirepass])
        }
        return try [node.info("archive")["archive_url"], node.info("standby")["standby_url"]]
            .compactMap { $0 }
    }

    private var directory: String? { path(configuration.dir) }

    private func isKeyFile(_ name: String) -> Bool { !name.isEmpty && path(name) == keyFile }

    private func path(_ name: String) -> String? {
        Self.resolved(name.hasPrefix("/") ? name : "\(workingDirectory)/\(name)")
    }

    /// Nil if there is no such file.
    private static func resolved(_ path: String) -> String? {
        guard let result = realpath(path, nil) else { return errno == ENOENT ? nil : path }
        defer { free(result) }
        return String(cString: result)
    }

    private static func paths(matching pattern: String) -> [String] {
        var found = glob_t()
        defer { globfree(&found) }
        guard glob(pattern, 0, nil, &found) == 0 else { return [] }
        return (0..<Int(found.gl_pathc)).compactMap {
            found.gl_pathv[$0].map { String(cString: $0) }
        }
    }
}
