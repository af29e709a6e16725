import DataFiles
import Glibc
import Testing

@Suite struct GradualRemovalTests {
    private static let size = 40 << 20

    private func size(of path: String) -> Int {
        var status = stat()
        return stat(path, &status) == 0 ? status.st_size : 0
    }

    @Test(arguments: ["nobody", "a link", "a reader"])
    func `a large file shrinks in steps, unless it is shared`(sharedWith other: String) throws {
        let base = TemporaryDirectory()
        let directory = try DataDirectory(path: base.path)
        let (path, copy) = (directory.path(of: "file"), directory.path(of: "copy"))
        write([1], toFile: path)
        try #require(truncate(path, Self.size) == 0)
        if other == "a link" { try #require(link(path, copy) == 0) }
        let reader = other == "a reader" ? open(path, O_RDONLY) : -1
        defer { close(reader) }

        let removal = GradualRemoval(directory, kind: "test")
        try removal.remove("file")
        #expect(!directory.contains("file"))
        let renamed = try #require(
            directory.names().first { $0.hasPrefix(GradualRemoval.namePrefix) })
        var megabytes: Set<Int> = []
        while removal.dueAt != nil {
            removal.step()
            megabytes.insert(size(of: directory.path(of: renamed)) >> 20)
            usleep(1000)
        }
        #expect(megabytes == (other == "nobody" ? [24, 8, 0] : [0]))
        if other == "a link" { #expect(size(of: copy) == Self.size) }
        if other == "a reader" { #expect(lseek(reader, 0, SEEK_END) == Self.size) }
    }

    @Test func `a start deletes what a killed process has left`() throws {
        let base = TemporaryDirectory()
        let directory = try DataDirectory(path: base.path)
        for name in ["deleted-test-1", "deleted-other-1"] {
            write([1], toFile: directory.path(of: name))
        }
        _ = GradualRemoval(directory, kind: "test")
        #expect(!directory.contains("deleted-test-1") && directory.contains("deleted-other-1"))
    }
}
