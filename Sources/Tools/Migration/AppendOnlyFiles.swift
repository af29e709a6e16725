import Glibc
internal import RDB

/// Recognizes the append-only files of Redis and Valkey.
///
/// Their base file is a valid RDB file, but lacks all writes since the last rewrite. Those writes are commands, and only a
/// comparison with the running server can show that they have the same effect in Skein. So they are imported from that server.
enum AppendOnlyFiles {
    /// Valkey can reuse a replica's RDB file as its base, and only the name tells that file from a snapshot.
    private static let suffixes = [".base.rdb", ".aof", ".aof.manifest"]

    /// Opens an RDB file. Throws if the path is an append-only file, a part of one, or their directory.
    static func openSnapshot(at path: String) throws -> MappedFile {
        let refusal = ImportTarget.Refusal(
            description:
                "nothing was written: \(path) belongs to Redis's append-only files, whose base file lacks the later writes. "
                + "Start redis-server with --appendonly yes on a copy of the directory that contains appendonlydir, and run skein import redis://HOST:PORT --cut-over"
        )
        guard !suffixes.contains(where: path.hasSuffix), !hasManifest(in: path) else {
            throw refusal
        }
        let file = try MappedFile(path: path)
        // The auxiliary fields precede the first record. `Survey` reports any damage.
        let isBase = file.withBytes { bytes in
            var reader = try? RDBReader(bytes)
            _ = try? reader?.next(in: bytes)
            return reader?.beginsAppendOnlyFile == true
        }
        guard !isBase else { throw refusal }
        return file
    }

    private static func hasManifest(in directory: String) -> Bool {
        var found = glob_t()
        defer { globfree(&found) }
        return glob("\(directory)/*.manifest", 0, nil, &found) == 0
    }
}
