public import Bytes
internal import Commands
public import Store

extension Keyspace {
    /// The payload of DUMP for a key.
    ///
    /// - Parameter dialect: nil leaves out the expiries of fields, so that every server takes the payload.
    public func dump(_ handle: KeyHandle, _ dialect: DumpDialect? = .newestRedis) -> ByteBuffer {
        switch kind(of: handle) {
        case .string:
            var writer = DumpWriter(.string)
            withBytes(of: handle) { writer.append($0) }
            return writer.finish()
        case .list:
            let list = list(handle)
            var writer = DumpWriter(.list)
            writer.append(length: list.count)
            list.forEach { writer.appendElement($0) }
            return writer.finish()
        case .set:
            let set = set(handle)
            var writer = DumpWriter(.set)
            writer.append(length: set.count)
            set.forEach { writer.appendElement($0) }
            return writer.finish()
        case .hash:
            let hash = hash(handle)
            if let dialect, let first = hash.nextTime {
                return dialect != .valkey ? dump(hash, firstTime: first) : dumpForValkey(hash)
            }
            var writer = DumpWriter(.hash)
            writer.append(length: hash.count)
            hash.forEach { field, value in
                writer.append(field)
                return writer.appendElement(value)
            }
            return writer.finish()
        case .sortedSet:
            let set = sortedSet(handle)
            var writer = DumpWriter(.sortedSet)
            writer.append(length: set.count)
            // Redis, too, begins with the highest score: each insertion then is at the front.
            set.forEach(in: 0..<set.count, descending: true) { member, score in
                writer.append(member)
                return writer.appendScore(score)
            }
            return writer.finish()
        case .stream:
            let type = stream(handle).dumpType(in: dialect, limits)
            var writer = DumpWriter(type)
            stream(handle).dump(as: type, to: &writer, bytesMax: Keyspace.stringBytesMax)
            switch type {
            case .streamWithUnowned: return writer.finish(version: DumpFormat.releasedVersion)
            case .streamWithActivity: return writer.finish(version: DumpFormat.activityVersion)
            default: return writer.finish()
            }
        default: return dumpable(handle).payload(bytesMax: Keyspace.stringBytesMax)
        }
    }

    /// The bytes of a payload without type and footer.
    public func serializedLength(_ handle: KeyHandle) -> Int {
        guard exportBytes(handle) > Feed.pageBytes else {
            return dump(handle).count - DumpFormat.footerBytes - 1
        }
        var head = DumpWriter()
        head.beginRecord(key(of: handle), 0, expiry: absoluteExpiry(of: handle))
        var length = -head.bytes.count
        RecordPieces.write(handle, in: self, .newestRedis) { length += $0.count }
        return length
    }

    private func dump(_ hash: HashValue, firstTime: Int64) -> ByteBuffer {
        var writer = DumpWriter(.timedHash)
        writer.append(milliseconds: firstTime - ahead)
        writer.append(length: hash.count)
        hash.forEach { field, value in
            writer.append(length: hash.time(of: field).map { Int($0 - firstTime) + 1 } ?? 0)
            writer.append(field)
            return writer.appendElement(value)
        }
        return writer.finish(version: DumpFormat.timedVersion)
    }

    private func dumpForValkey(_ hash: HashValue) -> ByteBuffer {
        var writer = DumpWriter(.earlyTimedHash)
        writer.append(length: hash.count)
        hash.forEach { field, value in
            writer.append(field)
            let fits = writer.appendElement(value)
            writer.append(milliseconds: hash.time(of: field).map { $0 - ahead } ?? -1)
            return fits
        }
        return writer.finish(version: DumpDialect.valkeyVersion)
    }

    public func hasFieldExpiries(_ handle: KeyHandle) -> Bool {
        kind(of: handle) == .hash && hash(handle).nextTime != nil
    }
}

extension DumpWriter {
    /// Returns whether the payload may become longer.
    fileprivate mutating func appendElement(_ element: Span<UInt8>) -> Bool {
        append(element)
        return bytes.count <= Keyspace.stringBytesMax
    }

    fileprivate mutating func appendScore(_ score: Double) -> Bool {
        append(score)
        return bytes.count <= Keyspace.stringBytesMax
    }
}
