internal import DataFiles
internal import Directives
internal import Glibc
internal import Settings

/// The files that an `include` line names.
enum IncludedFiles {
    /// Reads the file with this name, or else the files that match it as a pattern, in alphabetical order.
    static func read(_ pattern: String) throws(ValueError) -> [Configuration.IncludedFile] {
        let isLiteral = access(pattern, F_OK) == 0 || !pattern.contains(where: "*?[".contains)
        do throws(FileError) {
            var files: [Configuration.IncludedFile] = []
            for name in isLiteral ? [pattern] : try names(matching: pattern) {
                files.append((name, try TextFile.read(name)))
            }
            return files
        } catch {
            let base =
                ". A relative path begins at the working directory, \(TextFile.absolute("."))"
            throw ValueError("\(error)" + (pattern.hasPrefix("/") ? "" : base))
        }
    }

    /// A pattern may match nothing, as in Redis. A missing directory is an error, because its settings would be lost unnoticed.
    private static func names(matching pattern: String) throws(FileError) -> [String] {
        var matches = glob_t()
        defer { globfree(&matches) }
        guard [0, GLOB_NOMATCH].contains(glob(pattern, GLOB_ERR, nil, &matches)) else {
            throw currentError("read the directory of", pattern)
        }
        return (0..<Int(matches.gl_pathc)).compactMap {
            matches.gl_pathv[$0].map { String(cString: $0) }
        }
    }
}
