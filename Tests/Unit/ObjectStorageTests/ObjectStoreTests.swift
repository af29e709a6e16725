import Foundation
import ObjectStorage
import Synchronization
import Testing

/// What every store must do. `scripts/test s3` checks the same of `skein-s3`, against MinIO.
final class ObjectStoreTests: Sendable {
    let folder = NSTemporaryDirectory() + "/skein-objects-\(UUID())"
    let root: String
    let store: any ObjectStore

    init() throws {
        root = folder + "/archive"
        store = try ObjectStores.open("file://" + root)
    }

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    @Test func `objects are created once, replaced and deleted`() throws {
        #expect(try store.create("a/b/c", [1]))
        #expect(try !store.create("a/b/c", [2]))
        #expect(try store.get("a/b/c") == [1])
        try store.put("a/b/c", [])
        #expect(try store.get("a/b/c") == [])
        for _ in 0..<2 { try store.delete("a/b/c") }
        #expect(try store.get("a/b/c") == nil)
        #expect(
            try FileManager.default.subpathsOfDirectory(atPath: root).sorted() == [
                ".incoming", "a",
            ])
    }

    @Test func `one of many competing writers wins`() throws {
        for round in 0..<5 {
            let winners = Mutex<[UInt8]>([])
            DispatchQueue.concurrentPerform(iterations: 8) { writer in
                guard (try? store.create("m/\(round)", [UInt8(writer)])) != false else { return }
                winners.withLock { $0.append(UInt8(writer)) }
            }
            let expected = winners.withLock { $0 }
            #expect(try store.get("m/\(round)") == expected)
        }
    }

    @Test func `a listing has the order of whole names, from any prefix and start`() throws {
        let names = ["a-b", "a.c/d", "a/1", "a/10", "a/2/x", "a0", "b"]
        for name in names.reversed() { try store.put(name, Array(name.utf8)) }
        try Data().write(to: URL(filePath: root + "/a/not ours"))
        for prefix in ["", "a", "a/", "a/1", "a/2/", "c/"] {
            for after in names + ["", "a", "a/", "a/2"] {
                let expected = names.filter { $0.hasPrefix(prefix) && $0 > after }
                #expect(try store.list(prefix, after: after).map(\.name) == expected)
            }
        }
        let object = try #require(try store.list("a/10").first)
        #expect(object.size == 4)
        #expect(
            abs(Double(object.modifiedMilliseconds) / 1000 - Date.now.timeIntervalSince1970) < 3600)
    }

    @Test(arguments: ["", "../x", "a/../../x", "/x", "a//b", "a/", ".incoming/x", "a\0b", "é"])
    func `invalid names are refused`(name: String) {
        #expect(throws: ObjectStoreError.self) { try self.store.put(name, []) }
        #expect(throws: ObjectStoreError.self) { try self.store.get(name) }
        #expect(throws: ObjectStoreError.self) { try self.store.delete(name) }
    }

    @Test func `a reader leaves no trace`() throws {
        let reader = try ObjectStores.open(store.url, readOnly: true)
        #expect(try reader.list("") == [])
        #expect(try reader.get("a") == nil)
        #expect(throws: ObjectStoreError.self) { try reader.put("a", []) }
        #expect(throws: ObjectStoreError.self) { try reader.create("a", []) }
        #expect(throws: ObjectStoreError.self) { try reader.delete("a") }
        #expect(!FileManager.default.fileExists(atPath: folder))
    }

    @Test func `writes fail while the volume is unmounted`() throws {
        try store.put("a/1", [1])
        try #require(rename(root, folder + "/volume") == 0 && mkdir(root, 0o700) == 0)
        #expect(throws: ObjectStoreError.self) { try self.store.create("a/1", [2]) }
        // This succeeds only if the mount point is still empty.
        try #require(rename(folder + "/volume", root) == 0)
        #expect(try store.create("a/2", [2]))
    }

    @Test func `the next writer removes old partial files`() throws {
        try store.put("a", [])
        for name in ["old", "new"] {
            try Data().write(to: URL(filePath: "\(root)/.incoming/\(name)"))
        }
        try FileManager.default.setAttributes(
            [.modificationDate: Date.now - 7200], ofItemAtPath: root + "/.incoming/old")
        try ObjectStores.open(store.url).put("b", [])
        #expect(try FileManager.default.contentsOfDirectory(atPath: root + "/.incoming") == ["new"])
    }

    @Test func `the probe finds a store that ignores conditions`() throws {
        try store.probeConditionalCreate()
        #expect(throws: ObjectStoreError.self) {
            try Unconditional(store: self.store).probeConditionalCreate()
        }
        #expect(try store.list("") == [])
    }

    @Test(arguments: [
        "s3://key:hidden@bucket", "s3://bucket?secret=hidden",
        "s3://b?endpoint=http://u:hidden@host",
        "https://hidden", "file://hidden", "s3://", "s3://b/../c", "s3://b?=",
    ])
    func `an invalid URL is refused without being quoted`(url: String) {
        let error = #expect(throws: ObjectStoreError.self) { try ObjectStores.open(url) }
        #expect(error?.description.contains("hidden") == false)
    }
}

private struct Unconditional: ObjectStore {
    let store: any ObjectStore

    var url: String { store.url }
    func get(_ name: String) throws(ObjectStoreError) -> [UInt8]? { try store.get(name) }
    func put(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) {
        try store.put(name, bytes)
    }
    func delete(_ name: String) throws(ObjectStoreError) { try store.delete(name) }

    func create(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) -> Bool {
        try put(name, bytes)
        return true
    }

    func list(_ prefix: String, after: String?) throws(ObjectStoreError) -> [ObjectInfo] {
        try store.list(prefix, after: after)
    }
}
