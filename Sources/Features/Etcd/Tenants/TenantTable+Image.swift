// The tenants in an image. Numbers are varints of their two's complement, and byte strings have their length in front.
//
//     head:    count | for each tenant: name | phase | settings and counters | leases | versions | digest
//              two high bits of the phase say whether the counters end with a lease clock and an import's progress
//     body:    for each tenant: its leases by id, then its versions by position, each as: u32 length | record
//     lease:   id | seconds | deadline | had grace
//     version: key | modified | sequence | created | number | lease | value
//
// The head has the digest of the body. So hashing the head compares all of a tenant, and loading checks the values
// against the digests that they had when they were written.

public import Bytes
public import Store

extension TenantTable {
    public func encode(into image: inout ByteBuffer) {
        image.append(varint: UInt64(all.count))
        for tenant in all {
            tenant.encodeHead(into: &image)
            image.append(numbers: Int64(tenant.leaseCount), Int64(tenant.versionCount))
            image.append(littleEndian: tenant.contentDigest)
        }
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        var tenants: [Tenant] = []
        let loader = TenantLoader()
        for _ in 0..<(try reader.readCount()) {
            let tenant = try Tenant(head: &reader)
            guard tenants.last?.name.precedes(tenant.name) ?? true else {
                throw .invalid("tenants")
            }
            tenants.append(tenant)
            let body = TenantLoader.Body(
                rank: tenants.count - 1, leases: try reader.readCount(),
                versions: try reader.readCount(),
                digest: try reader.read())
            if !body.isComplete { loader.bodies.append(body) }
        }
        self.init(tenants)
        if !loader.bodies.isEmpty { local?.loader = loader }
    }

    public func makeBodyWriter() -> BodyWriter? {
        var writers = all.reversed().map {
            TenantWriter(leases: $0.leases.byID, changes: $0.history.changes)
        }
        return { image, end in
            while !writers.isEmpty, writers[writers.count - 1].write(into: &image, upTo: end) {
                writers.removeLast()
            }
            return writers.isEmpty
        }
    }

    public var isLoading: Bool { local?.loader != nil }

    public func discardFurtherValues() { local?.loader?.keepsValues = false }

    public mutating func loadBody(_ bytes: Span<UInt8>) throws(DecodeError) -> Int {
        guard let loader = local?.loader else { return 0 }
        var used = 0
        while used < bytes.count, let rank = loader.bodies.first?.rank {
            used += try change(at: rank) { tenant throws(DecodeError) in
                try loader.load(bytes.extracting(droppingFirst: used), into: &tenant)
            }
        }
        if loader.bodies.isEmpty { local?.loader = nil }
        return used
    }
}

/// Writes a tenant's body from copies of its lists.
private struct TenantWriter {
    /// How far ahead of its position it requests cold values.
    private static let readAheadBytes = 2 << 20

    let leases: SharedList<Lease>
    let changes: SharedList<Version>
    var nextLease = 0
    var nextChange = 0
    var nextRequest = 0
    var requestedBytes = 0

    /// Returns true at the end.
    mutating func write(into image: inout ByteBuffer, upTo end: Int) -> Bool {
        while image.count < end, let lease = leases[nextLease] {
            image.appendRecord {
                $0.append(numbers: lease.id, lease.seconds, lease.deadline, lease.hadGrace ? 1 : 0)
            }
            nextLease += 1
        }
        while image.count < end {
            guard let version = changes[nextChange] else { return true }
            while requestedBytes < Self.readAheadBytes, let ahead = changes[nextRequest] {
                _ = ahead.requestValue(inBackground: true)
                requestedBytes += ahead.bytes
                nextRequest += 1
            }
            guard version.requestValue(inBackground: true) == 0 else { break }
            image.appendRecord { record in
                let key = version.key
                record.append(lengthPrefixed: key.span)
                record.append(
                    numbers: version.modified, version.position.sequence, version.created,
                    version.number, version.lease)
                version.withValue(isUse: false) { record.append(lengthPrefixed: $0) }
            }
            requestedBytes -= version.bytes
            nextChange += 1
        }
        return false
    }
}

/// Reads bodies from bytes that may be cut anywhere.
final class TenantLoader {
    /// What a tenant still lacks.
    fileprivate struct Body {
        let rank: Int
        var leases: Int
        var versions: Int
        let digest: UInt64

        var isComplete: Bool { leases == 0 && versions == 0 }
    }

    fileprivate var bodies: [Body] = []
    fileprivate var keepsValues = true
    /// The next record as far as it has arrived, or while `length` is nil, its length.
    private var partial = ByteBuffer()
    private var length: Int?

    /// Continues the first body. Returns how many bytes belong to it.
    fileprivate func load(_ bytes: Span<UInt8>, into tenant: inout Tenant) throws(DecodeError)
        -> Int
    {
        var buffer = partial.take()
        var used = 0
        while !bodies[0].isComplete {
            let count = min((length ?? 4) - buffer.count, bytes.count - used)
            buffer.append(bytes.extracting(used..<used + count))
            used += count
            guard buffer.count == length ?? 4 else {
                partial = buffer
                return used
            }
            try take(buffer.readable, into: &tenant)
            buffer.removeAll()
        }
        guard bodies.removeFirst().digest == tenant.contentDigest else {
            throw .invalid("digest of a tenant")
        }
        return used
    }

    private func take(_ bytes: Span<UInt8>, into tenant: inout Tenant) throws(DecodeError) {
        var reader = ByteReader(bytes)
        if length.take() == nil {
            let next = Int(try reader.read(UInt32.self))
            guard next <= 2 * TenantLimits.pairBytesMax else {
                throw .invalid("length of a version")
            }
            length = next
        } else if bodies[0].leases > 0 {
            try tenant.loadLease(&reader)
            bodies[0].leases -= 1
        } else {
            try tenant.loadVersion(&reader, keepsValue: keepsValues)
            bodies[0].versions -= 1
        }
    }
}

extension Tenant {
    /// It includes the sizes of the derived indexes.
    fileprivate var contentDigest: UInt64 {
        var hash = StateHash(seed: history.digest)
        hash.feed(leases.digest)
        hash.feed(keyCount)
        hash.feed(history.leased.count)
        return hash.value
    }

    /// Since cluster version 7.
    private static let clockFlag: UInt8 = 0x80, progressFlag: UInt8 = 0x40

    /// The head's plain numbers, in their order.
    private static var counters: [WritableKeyPath<Tenant, Int64>] {
        [
            \.revision, \.term, \.compacted, \.sequence, \.importID,
            \.leases.outageEndedAt, \.leases.restartedAt, \.retention.seconds,
            \.retention.sampledRevision,
        ]
    }

    fileprivate func encodeHead(into image: inout ByteBuffer) {
        image.append(lengthPrefixed: name.span)
        image.append(
            phase.rawValue | (leases.clock == nil ? 0 : Self.clockFlag)
                | (importProgress == nil ? 0 : Self.progressFlag))
        for counter in Self.counters { image.append(numbers: self[keyPath: counter]) }
        image.append(
            numbers: Int64(quota), hasNoSpace ? 1 : 0, isClearing ? 1 : 0, isReclaiming ? 1 : 0)
        if let reclaimFrom { image.append(numbers: reclaimFrom.revision, reclaimFrom.sequence) }
        image.append(varint: UInt64(retention.samples.count))
        for sample in retention.samples { image.append(numbers: sample.time, sample.revision) }
        if let clock = leases.clock { image.append(numbers: clock.lag, clock.dueAt) }
        if let importProgress {
            image.append(numbers: importProgress.source, importProgress.revision)
        }
    }

    fileprivate init(head reader: inout ByteReader) throws(DecodeError) {
        self.init(name: try reader.readLengthPrefixed().copied)
        let flags: UInt8 = try reader.read()
        guard let phase = Phase(rawValue: flags & ~(Self.clockFlag | Self.progressFlag)) else {
            throw .invalid("phase of a tenant")
        }
        self.phase = phase
        for counter in Self.counters { self[keyPath: counter] = try reader.readSigned() }
        quota = try reader.readCount()
        hasNoSpace = try reader.readSigned() != 0
        isClearing = try reader.readSigned() != 0
        if try reader.readSigned() != 0 {
            reclaimFrom = try Position(revision: reader.readSigned(), sequence: reader.readSigned())
        }
        for _ in 0..<(try reader.readCount()) {
            try retention.samples.append((reader.readSigned(), reader.readSigned()))
        }
        if flags & Self.clockFlag != 0 {
            leases.clock = try LeaseClock(lag: reader.readSigned(), dueAt: reader.readSigned())
        }
        if flags & Self.progressFlag != 0 {
            importProgress = try (reader.readSigned(), reader.readSigned())
        }
        guard Self.isValid(name: name), revision > 0, compacted <= revision else {
            throw .invalid("tenant")
        }
    }

    fileprivate mutating func loadLease(_ reader: inout ByteReader) throws(DecodeError) {
        let id = try reader.readSigned()
        let seconds = try reader.readSigned()
        guard TenantLimits.leaseSeconds.contains(seconds) else { throw .invalid("lease") }
        var lease = Lease(id: id, seconds: seconds, renewedAt: 0)
        lease.deadline = try reader.readSigned()
        lease.hadGrace = try reader.readSigned() != 0
        leases.set(lease)
    }

    fileprivate mutating func loadVersion(_ reader: inout ByteReader, keepsValue: Bool)
        throws(DecodeError)
    {
        let key = try reader.readLengthPrefixed().copied
        var pair = Pair(key: key, modified: try reader.readSigned())
        let sequence = try reader.readSigned()
        pair.created = try reader.readSigned()
        pair.number = try reader.readSigned()
        pair.lease = try reader.readSigned()
        pair.value = try reader.readLengthPrefixed().copied
        let version = Version(pair, sequence: sequence, in: residency)
        if !keepsValue { version.discardValue() }
        history.add(version)
    }
}

extension ByteBuffer {
    fileprivate mutating func append(numbers: Int64...) {
        for number in numbers { append(varint: UInt64(bitPattern: number)) }
    }

    fileprivate mutating func appendRecord(_ write: (inout ByteBuffer) -> Void) {
        let start = count
        append(littleEndian: UInt32(0))
        write(&self)
        overwrite(littleEndian: UInt32(count - start - 4), at: start)
    }
}

extension ByteReader {
    @_lifetime(self: copy self)
    fileprivate mutating func readSigned() throws(DecodeError) -> Int64 {
        Int64(bitPattern: try readVarint())
    }
}
