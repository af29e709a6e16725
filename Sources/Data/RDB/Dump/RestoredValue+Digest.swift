internal import Bytes
public import Store

extension RestoredValue {
    /// A handle to a key's value, or a copy of its string.
    init(_ handle: KeyHandle, in keyspace: borrowing Keyspace) {
        self =
            switch keyspace.kind(of: handle) {
            case .string: .string(keyspace.withBytes(of: handle) { $0.copied })
            case .list: .list(keyspace.list(handle))
            case .hash: .hash(keyspace.hash(handle))
            case .set: .set(keyspace.set(handle))
            case .sortedSet: .sortedSet(keyspace.sortedSet(handle))
            default: .composite(keyspace.dumpable(handle))
            }
    }

    var kind: ValueKind {
        switch self {
        case .string: .string
        case .list: .list
        case .hash: .hash
        case .set: .set
        case .sortedSet: .sortedSet
        case .composite(let value): value.type.kind
        }
    }

    /// A digest of the contents that is equal for equal values in Skein, Redis and Valkey, whatever their encodings. It
    /// leaves out what replication in Redis does not preserve: the cached count of a HyperLogLog, and of consumer groups
    /// the times, the counters and the idle consumers.
    ///
    /// - Parameters:
    ///   - time: fields that expire by then are left out. If all do, the result is nil.
    ///   - ahead: how far the fields' times are ahead of the time of day.
    func digest(at time: Int64, ahead: Int64 = 0) -> UInt64? {
        var digest = StateHash()
        // Sums make the order irrelevant.
        var sum: UInt64 = 0
        switch self {
        case .string(let text): return Self.digest(ofString: text.span)
        case .list(let list):
            digest.feed(1)
            list.forEach {
                digest.feed($0)
                return true
            }
        case .set(let set):
            digest.feed(2)
            set.forEach {
                var member = StateHash()
                member.feed($0)
                sum &+= member.value
                return true
            }
        case .hash(let hash):
            digest.feed(3)
            var isAlive = false
            hash.forEach { name, value in
                let expiry = hash.time(of: name).map { $0 - ahead } ?? .max
                guard expiry > time else { return true }
                var field = StateHash()
                field.feed(name)
                field.feed(value)
                field.feed(expiry)
                sum &+= field.value
                isAlive = true
                return true
            }
            guard isAlive else { return nil }
        case .sortedSet(let set):
            digest.feed(4)
            set.forEach(in: 0..<set.count) { member, score in
                digest.feed(member)
                // -0 becomes 0, as in a listpack.
                digest.feed(score + 0)
                return true
            }
        case .composite(let value):
            digest.feed(Int(kind.rawValue))
            value.feedContent(into: &digest)
        }
        digest.feed(sum)
        return digest.value
    }

    fileprivate static func digest(ofString text: Span<UInt8>) -> UInt64 {
        var digest = StateHash()
        if HyperLogLogFormat.isValid(text) {
            digest.feed(text.extracting(first: 8))
            digest.feed(text.extracting(droppingFirst: 16))
        } else {
            digest.feed(text)
        }
        digest.feed(0)
        return digest.value
    }
}

extension Keyspace {
    /// `RestoredValue.digest` of a key's value, which is not copied.
    public func contentDigest(_ handle: KeyHandle, at time: Int64) -> UInt64? {
        guard kind(of: handle) == .string else {
            return RestoredValue(handle, in: self).digest(at: time, ahead: ahead)
        }
        return withBytes(of: handle) { RestoredValue.digest(ofString: $0) }
    }

    /// A digest of a key's value and expiry.
    public func checksum(_ handle: KeyHandle) -> Int64 {
        var digest = StateHash(
            seed: contentDigest(handle, at: .min) ?? 0)
        digest.feed(absoluteExpiry(of: handle))
        return Int64(bitPattern: digest.value)
    }

    /// The key's expiry in milliseconds since 1970; 0 if it has none.
    public func absoluteExpiry(of handle: KeyHandle) -> Int64 {
        expiry(of: handle).map { max(1, $0 &- ahead) } ?? 0
    }
}
