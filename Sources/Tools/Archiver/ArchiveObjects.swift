internal import ArchiveFormat
internal import Cryptography
internal import ObjectStorage
internal import UV

/// An archive's storage, seen through its `Envelope`.
struct ArchiveObjects: Sendable {
    let store: any ObjectStore
    let envelope: Envelope

    /// Nil if there is no such object.
    func find(_ name: String) throws(ArchiveError) -> [UInt8]? {
        guard let object = try storage({ try store.get(name) }) else { return nil }
        return try envelope.open(object, named: name)
    }

    func read(_ name: String) throws(ArchiveError) -> [UInt8] {
        guard let contents = try find(name) else { throw .damaged("\(name) is missing") }
        return contents
    }

    func write(_ contents: [UInt8], as name: String) throws(ArchiveError) {
        let object = envelope.seal(contents, as: name, seed: freshSeed())
        try storage { try store.put(name, object) }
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
    }

    func writeHead(_ number: UInt64) throws(ArchiveError) {
        try write(Array("\(number)".utf8), as: ArchiveFolder.head)
    }

    /// A manifest that has existed. 0 if `head` is missing or damaged, which must not prevent a restore.
    func head() throws(ArchiveError) -> UInt64 {
        do {
            return UInt64(String(decoding: try read(ArchiveFolder.head), as: UTF8.self)) ?? 0
        } catch {
            guard case .damaged = error else { throw error }
            return 0
        }
    }
}

/// Runs a call of an `ObjectStore`.
func storage<Value>(_ call: () throws -> Value) throws(ArchiveError) -> Value {
    do { return try call() } catch { throw .storage("\(error)") }
}

func freshSeed() -> [UInt8] { secureRandomBytes(Digest.byteCount) }
