internal import Bytes
public import Store

/// How far an export has come with one large value. The exporting node keeps it as bytes and sends it with each request, so a
/// request can be repeated, and a group keeps nothing but the `EditLog`.
public struct ExportPosition {
    /// The id of the log, and how many of its edits are accounted for.
    public var log: UInt64
    public var edits = 0
    public var isComplete = false
    /// The first part of the value that was not sent: an offset, an index, the cursor of a scan, or the id of a stream's entry.
    var next = StreamID.zero
    /// For RDB records: the part that was set aside at the beginning, in the same terms.
    var end = StreamID.zero
    /// For the RDB record of a hash: the log time at its beginning, and the earliest expiry of a field then, or 0.
    var time: Int64 = 0
    var firstExpiry: Int64 = 0

    public init(log: UInt64) { self.log = log }

    /// `next` and `end` as numbers.
    var offset: Int {
        get { Int(truncatingIfNeeded: next.sequence) }
        set { next.sequence = UInt64(newValue) }
    }

    var endOffset: Int {
        get { Int(truncatingIfNeeded: end.sequence) }
        set { end.sequence = UInt64(newValue) }
    }

    /// Nil for no bytes.
    public init?(_ bytes: Span<UInt8>) {
        var reader = ByteReader(bytes)
        do throws(DecodeError) {
            log = try reader.readVarint()
            edits = try reader.readCount()
            isComplete = try reader.readVarint() == 1
            next = StreamID(try reader.readVarint(), try reader.readVarint())
            end = StreamID(try reader.readVarint(), try reader.readVarint())
            time = Int64(bitPattern: try reader.readVarint())
            firstExpiry = Int64(bitPattern: try reader.readVarint())
        } catch { return nil }
    }

    public var bytes: [UInt8] {
        var bytes = ByteBuffer()
        for word in [
            log, UInt64(edits), isComplete ? 1 : 0, next.milliseconds, next.sequence,
            end.milliseconds, end.sequence, UInt64(bitPattern: time),
            UInt64(bitPattern: firstExpiry),
        ] {
            bytes.append(varint: word)
        }
        return bytes.copyBytes()
    }
}

extension Keyspace {
    /// About the bytes of a value when it is sent. O(1), except that a cold `ChunkedValue` is loaded: a sparse one is much
    /// smaller in the cold tier than in a payload.
    public func exportBytes(_ handle: KeyHandle) -> Int {
        switch kind(of: handle) {
        case .string: length(ofString: handle)
        default: chunked(handle)?.chunkedBytes ?? bytes(of: handle)
        }
    }

    /// Whether a value that is sent in one piece would take more than about `bytes`. It may load and print a document.
    public func hasPayload(_ handle: KeyHandle, longerThan bytes: Int) -> Bool {
        exportBytes(handle) > bytes || hasText(handle, longerThan: bytes)
    }

    /// Passes the members of a hash, set or sorted set from a cursor on, each with its value, score and expiry, until `body` has
    /// returned false. Returns the next cursor, 0 at the end.
    ///
    /// - Parameter time: fields that have expired by then are left out.
    func scanMembers(
        of handle: KeyHandle, from cursor: UInt64, at time: Int64,
        _ body: (Span<UInt8>, Span<UInt8>, Double, Int64?) -> Bool
    ) -> UInt64 {
        var cursor = cursor
        var goesOn = true
        repeat {
            switch kind(of: handle) {
            case .hash:
                let hash = hash(handle, at: time)
                cursor = hash.scan(from: cursor, wanted: 1) {
                    goesOn = body($0, $1, 0, hash.time(of: $0))
                }
            case .set:
                cursor = set(handle).scan(from: cursor, wanted: 1) {
                    goesOn = body($0, Span(), 0, nil)
                }
            default:
                cursor = sortedSet(handle).scan(from: cursor, wanted: 1) {
                    goesOn = body($0, Span(), $1, nil)
                }
            }
        } while goesOn && cursor != 0
        return cursor
    }
}
