import Bytes
import Foundation
import Simulator
import StorageEngines
import Testing
import Tiering

/// What every `ValueStore` must do. To test another one, add a case to `Backend`.
@Suite struct ValueStoreTests {
    /// Removed with its last reference.
    final class Folder {
        let url = URL.temporaryDirectory.appending(path: "skein-store-\(UUID())")
        deinit { try? FileManager.default.removeItem(at: url) }
    }

    enum Backend: CaseIterable {
        case simulated, rocksdb, sqlite, encrypted

        /// The simulated store needs neither threads nor files.
        static let onDisk = allCases.filter { $0 != .simulated }

        func open(in folder: Folder) throws -> any ValueStore {
            try FileManager.default.createDirectory(
                at: folder.url, withIntermediateDirectories: true)
            return switch self {
            case .simulated: SimulatedStore()
            case .rocksdb: try RocksDBStore(directory: folder.url.path, openFiles: 64)
            case .sqlite: try SQLiteStore(directory: folder.url.path)
            case .encrypted: EncryptedStore(try SQLiteStore(directory: folder.url.path))
            }
        }
    }

    /// Incompressible, and different for each id.
    private static func value(_ id: ValueID, length: Int) -> [UInt8] {
        var random = SeededGenerator(seed: id)
        return [UInt8](unsafeUninitializedCapacity: length + 8) { bytes, count in
            for at in stride(from: 0, to: length, by: 8) {
                UnsafeMutableRawBufferPointer(bytes)
                    .storeBytes(of: random.next(), toByteOffset: at, as: UInt64.self)
            }
            count = length
        }
    }

    private static func batch(from first: ValueID, lengths: [Int]) -> ValueBatch {
        let batch = ValueBatch(firstID: first)
        for length in lengths {
            batch.add { $0.append(value(batch.ids.upperBound, length: length)) }
        }
        return batch
    }

    private static func get(_ id: ValueID, from store: any ValueStore) throws -> [UInt8]? {
        var bytes = ByteBuffer([7])
        guard try store.get(id, into: &bytes) else { return nil }
        #expect(bytes.copyBytes().first == 7, "get must append")
        return Array(bytes.copyBytes().dropFirst())
    }

    @Test(arguments: Backend.allCases)
    func `values of all sizes come back until they are deleted`(backend: Backend) throws {
        let folder = Folder()
        defer { extendLifetime(folder) }
        let store = try backend.open(in: folder)
        let lengths = [1, 5, 128, 4096, 8192, 100_000, 3 << 20]
        for first: ValueID in [1, 250, 1 << 40] {
            #expect(try Self.get(first, from: store) == nil)
            // As after a full disk.
            for _ in 0..<2 { try store.put(Self.batch(from: first, lengths: lengths)) }
            try store.delete([first + 1, first + 6, first + 1, first + 100])
            try store.reclaimSpace()
            for (offset, length) in lengths.enumerated() {
                let id = first + ValueID(offset)
                let isRight =
                    try Self.get(id, from: store)
                    == ([1, 6].contains(offset) ? nil : Self.value(id, length: length))
                #expect(isRight, "value \(id)")
            }
        }
    }

    @Test(arguments: Backend.onDisk)
    func `threads read while others put and delete`(backend: Backend) throws {
        let folder = Folder()
        defer { extendLifetime(folder) }
        let store = try backend.open(in: folder)
        DispatchQueue.concurrentPerform(iterations: 6) { thread in
            #expect(throws: Never.self) {
                for round in 0..<40 {
                    let batch = Self.batch(
                        from: ValueID(1 + thread * 10_000 + round * 20),
                        lengths: Array(repeating: 2000, count: 20))
                    try store.put(batch)
                    try store.delete(Array(batch.ids.prefix(10)))
                    for id in batch.ids {
                        let expected = id < batch.firstID + 10 ? nil : Self.value(id, length: 2000)
                        #expect(try Self.get(id, from: store) == expected)
                    }
                    if round == 20 { try store.reclaimSpace() }
                }
            }
        }
    }

    @Test(arguments: Backend.onDisk)
    func `the space of deleted values is returned`(backend: Backend) throws {
        let folder = Folder()
        defer { extendLifetime(folder) }
        let store = try backend.open(in: folder)
        func size() throws -> Int {
            try FileManager.default.contentsOfDirectory(
                at: folder.url, includingPropertiesForKeys: nil
            ).reduce(0) { $0 + ((try? $1.resourceValues(forKeys: [.fileSizeKey]).fileSize) ?? 0) }
        }
        for round: ValueID in 0..<40 {
            try store.put(
                Self.batch(from: 1 + round * 100, lengths: Array(repeating: 10_000, count: 100)))
        }
        try store.reclaimSpace()
        #expect(try size() > 35_000_000)
        try store.delete(Array(1...3900))
        try store.reclaimSpace()
        #expect(try size() < 4_000_000)
        #expect(try Self.get(3901, from: store) == Self.value(3901, length: 10_000))
    }

    @Test func `an encrypted store keeps no plaintext, and notices swapped values`() throws {
        let inner = SimulatedStore()
        let store = EncryptedStore(inner)
        try store.put(Self.batch(from: 1, lengths: [64, 64]))
        let sealed = try #require(try Self.get(1, from: inner))
        #expect(!sealed.starts(with: Self.value(1, length: 8)))
        inner.nextDamage = .otherValue
        #expect(throws: ValueStoreError.failed("value 2 is damaged")) {
            try Self.get(2, from: store)
        }
    }
}
