public import Bytes

/// What a process knew to be durable when it ended. This distinguishes a damaged last batch from a
/// torn one.
///
/// The marks in batches say the same, but each only about earlier batches. The host stores this
/// mark after every sync, in a file that is never synced (`fileName`), so it costs nothing. If the
/// process is killed, the system's cache keeps it. After a power loss it may be gone, old or torn,
/// and only the marks in the batches remain. It never claims more than is true.
///
/// The file holds two slots, written in turn, so that a kill during one write leaves the other
/// intact:
///
///     0  u64 log identity, 0 in a slot that was never written
///     8  u64 segment
///    16  u64 batch
///    24  u32 checksum of bytes 0..<24
///    28  u32 zero
public struct WALMark: Hashable, Sendable {
    /// Identity of the log that the mark belongs to.
    public var log: UInt64
    /// The segment of the batch.
    public var segment: UInt64
    /// All batches up to this one were durable.
    public var batch: UInt64

    public init(log: UInt64, segment: UInt64, batch: UInt64) {
        self.log = log
        self.segment = segment
        self.batch = batch
    }

    public static let fileName = "wal-mark"
    /// The file of a second mark, for the relaxed appendfsync modes. It names the batch written
    /// last, and is stored in the same way after every write, before that is reported. If a log
    /// ends below this mark although the machine is still up, the disk has failed it: the kernel
    /// could not write, the process exited because of that, and what it had reported is gone.
    public static let writtenFileName = "wal-written"
    public static let slotBytes = 32
    public static let fileBytes = 2 * slotBytes

    /// Offset of this mark's slot in the file.
    public var offset: Int { Int(batch % 2) * Self.slotBytes }

    /// Appends the slot's bytes.
    public func encode(into bytes: inout ByteBuffer) {
        let start = bytes.count
        bytes.append(littleEndian: log)
        bytes.append(littleEndian: segment)
        bytes.append(littleEndian: batch)
        let checksum = CRC32C.checksum(bytes.readable.extracting(start..<start + 24))
        bytes.append(littleEndian: UInt64(checksum))
    }

    /// The newest mark in the file; nil if no slot holds a whole one.
    public init?(decoding file: Span<UInt8>) {
        var newest: WALMark?
        for offset in [0, Self.slotBytes] where file.count >= offset + Self.slotBytes {
            let slot = file.extracting(offset..<offset + Self.slotBytes)
            guard let mark = Self(slot: slot) else { continue }
            if let newest, newest.batch >= mark.batch { continue }
            newest = mark
        }
        guard let newest else { return nil }
        self = newest
    }

    private init?(slot: Span<UInt8>) {
        do throws(DecodeError) {
            var reader = ByteReader(slot)
            log = try reader.read()
            segment = try reader.read()
            batch = try reader.read()
            guard try reader.read(UInt64.self) == CRC32C.checksum(slot.extracting(0..<24)),
                log != 0
            else { return nil }
        } catch { return nil }
    }
}
