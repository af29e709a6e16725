internal import ArchiveFormat
internal import Cryptography
internal import ObjectStorage
internal import UV

/// An archive's storage, seen through its `Envelope`.
struct ArchiveObjects: Sendable {
    let store: any ObjectStore
    let envelope: Envelope
    let runtime: any ArchiveRuntime

    /// Nil if there is no such object.
    func find(_ name: String) throws(ArchiveError) -> [UInt8]? {
        guard let object = try get(name) else { return nil }
        return try envelope.open(object, named: name)
    }

    /// A chunk or base that stays unreadable while the storage serves another object is damaged, for example by a bad sector.
    /// A manifest is never treated this way, because a mistake there would cost history instead of one base backup.
    private func get(_ name: String) throws(ArchiveError) -> [UInt8]? {
        var failures = 0
        while true {
            do { return try store.get(name) } catch {
                guard DamageList.object(in: name) != nil,
                    (try? store.get(ArchiveFolder.identity)) != nil
                else { throw .storage("\(error)") }
                failures += 1
                if failures == 3 { throw .damaged("\(name) is unreadable: \(error)") }
            }
        }
    }

    func read(_ name: String) throws(ArchiveError) -> [UInt8] {
        guard let contents = try find(name) else { throw .damaged("\(name) is missing") }
        return contents
    }

    func write(_ contents: [UInt8], as name: String) throws(ArchiveError) {
        let object = envelope.seal(contents, as: name, seed: freshSeed())
        try storage { try store.put(name, object) }
    }

    /// The contents of an optional object. Empty if it is missing or damaged, which must not prevent a restore.
    func readText(_ name: String) throws(ArchiveError) -> String {
        String(
            decoding: try unlessDamaged { () throws(ArchiveError) in try read(name) } ?? [],
            as: UTF8.self)
    }

    /// Tries a write up to three times while the storage fails, since giving up discards a base that may have taken hours.
    func retrying(_ write: () throws(ArchiveError) -> Void) throws(ArchiveError) {
        for _ in 0..<2 {
            do { return try write() } catch {
                guard case .storage = error else { throw error }
                runtime.sleep(milliseconds: 100)
            }
        }
        try write()
    }

    /// The folder's objects in ascending order, without those that no archiver has named.
    func list(_ folder: ArchiveFolder, from first: UInt64 = 0) throws(ArchiveError)
        -> [(name: String, number: UInt64)]
    {
        let after = first > 0 ? folder.name(first - 1) : nil
        let found = try storage { try store.list(folder.rawValue, after: after) }
        return found.compactMap { info in folder.number(in: info.name).map { (info.name, $0) } }
    }

    func manifest(_ number: UInt64) throws(ArchiveError) -> Manifest {
        let name = ArchiveFolder.manifests.name(number)
        let manifest = try Manifest(decoding: read(name), of: name)
        guard manifest.link.number == number, manifest.link.checkpoint <= number else {
            throw .damaged("\(name) has a wrong number")
        }
        return manifest
    }

    /// Makes a manifest the archive's last, by invariant A2 in `Manifest.swift`. It may be repeated after an error of the storage.
    func publish(_ manifest: Manifest) throws(ArchiveError) {
        let number = manifest.link.number
        let name = ArchiveFolder.manifests.name(number)
        let contents = manifest.encoded
        let object = envelope.seal(contents, as: name, seed: freshSeed())
        let isCreated = try storage { try store.create(name, object) }
        if !isCreated, try find(name) != contents { throw .superseded }
        let first = max(1, number - 1)
        let found = try list(.manifests, from: first).map(\.number)
        guard found == Array(first...number) else { throw .superseded }
        try writeHead(number)
        if manifest.link.checkpoint == number {
            try? write(contents, as: ArchiveFolder.checkpointCopy)
        }
    }

    func writeHead(_ number: UInt64) throws(ArchiveError) {
        try write(Array("\(number)".utf8), as: ArchiveFolder.head)
    }

    /// A manifest that has existed. 0 if `head` is missing or damaged.
    func head() throws(ArchiveError) -> UInt64 {
        UInt64(try readText(ArchiveFolder.head)).flatMap { $0 < 1 << 62 ? $0 : nil } ?? 0
    }
}

/// Runs a call of an `ObjectStore`.
func storage<Value>(_ call: () throws -> Value) throws(ArchiveError) -> Value {
    do { return try call() } catch { throw .storage("\(error)") }
}

func freshSeed() -> [UInt8] { secureRandomBytes(Digest.byteCount) }

/// Nil if `read` meets damage.
func unlessDamaged<Value>(_ read: () throws(ArchiveError) -> Value) throws(ArchiveError) -> Value? {
    do { return try read() } catch {
        guard case .damaged = error else { throw error }
        return nil
    }
}
