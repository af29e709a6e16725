public import Bytes

/// A value in the cold tier. The store holds its bytes, followed by a CRC-32C of the id and the bytes.
public struct StoredValue: Equatable, Sendable {
    public let id: ValueID
    /// In bytes, without the checksum.
    public let length: Int

    public init(id: ValueID, length: Int) { (self.id, self.length) = (id, length) }

    static let checksumBytes = 4

    /// Covers the id, so that a store that returns another id's value is caught too.
    func checksum(of bytes: Span<UInt8>) -> UInt32 {
        CRC32C.checksum(bytes, continuing: UInt32(truncatingIfNeeded: id ^ id >> 32))
    }

    /// Reads and verifies the value. Blocks.
    func read(from store: any ValueStore) -> Result<SharedBytes, ValueStoreError> {
        var bytes = ByteBuffer(minimumCapacity: length + Self.checksumBytes)
        do throws(ValueStoreError) {
            guard try store.get(id, into: &bytes) else { throw .failed("value \(id) is missing") }
            guard isIntact(bytes.readable) else { throw .failed("value \(id) is damaged") }
        } catch { return .failure(error) }
        bytes.truncate(to: length)
        return .success(SharedBytes(bytes))
    }

    private func isIntact(_ record: Span<UInt8>) -> Bool {
        guard record.count == length + Self.checksumBytes else { return false }
        var reader = ByteReader(record.extracting(length..<record.count))
        return (try? reader.read(UInt32.self)) == checksum(of: record.extracting(0..<length))
    }
}

/// Work on the `ValueStore` that the host does on other threads, in any order. Each command yields one `StoreEvent`.
public enum StoreCommand: Sendable {
    case put(ValueBatch)
    case delete([ValueID], reclaimsSpace: Bool)
    case get(Loads)

    /// Values that one thread reads in a row.
    public struct Loads: Sendable {
        let values: [StoredValue]
        /// The ticket of the first value; nil if no command waits for these.
        let firstTicket: LoadTicket?
        let issuedAt: Instant

        /// Whether they are for a snapshot, and must not delay other loads.
        public var isBackground: Bool { firstTicket == nil }
    }

    /// Executes the command. Blocks; any thread.
    public func execute(on store: any ValueStore) -> StoreEvent {
        switch self {
        case .get(let loads): return .loaded(loads, loads.values.map { $0.read(from: store) })
        case .put(let batch):
            do { try store.put(batch) } catch { return .written(error) }
            return .written(nil)
        case .delete(let ids, let reclaimsSpace):
            do throws(ValueStoreError) {
                if !ids.isEmpty { try store.delete(ids) }
                if reclaimsSpace { try store.reclaimSpace() }
            } catch { return .deleted(error) }
            return .deleted(nil)
        }
    }
}

/// The result of a `StoreCommand`, for `ColdTier.handle`.
public enum StoreEvent: Sendable {
    case written(ValueStoreError?)
    case deleted(ValueStoreError?)
    case loaded(StoreCommand.Loads, [Result<SharedBytes, ValueStoreError>])
}
