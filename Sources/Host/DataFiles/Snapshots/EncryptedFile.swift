public import Bytes
internal import Cryptography

/// An encrypted snapshot file, open for appending or for reading. Its user sees the offsets of the plaintext, so peers and
/// backups exchange the same bytes whatever their keys.
///
///     "SKEINENC" | block | block | ...        each 64 KiB of plaintext, the last one less, sealed with its number
public final class EncryptedFile {
    private static let blockBytes = 64 << 10
    private static let storedBlockBytes = blockBytes + RecordCipher.overhead

    private let cipher: RecordCipher
    /// The block that is being filled, or that was read last, and its number.
    private var block = ByteBuffer()
    private var number = 0
    private var isFinished = false

    public init(_ key: DirectoryKey) { cipher = key.cipher }

    /// The plaintext bytes in a file of this size.
    static func size(ofStored bytes: Int) -> Int {
        let (blocks, rest) = max(0, bytes - DirectoryKey.magic.count).quotientAndRemainder(
            dividingBy: storedBlockBytes)
        return blocks * blockBytes + max(0, rest - RecordCipher.overhead)
    }

    /// Returns what to append to the file for these bytes: the blocks that they fill, or with `isLast` all that is left.
    func seal(_ bytes: Span<UInt8>, isLast: Bool) -> ByteBuffer {
        invariant(!isFinished, "an encrypted file goes on behind its last block")
        isFinished = isLast
        var stored = ByteBuffer()
        var taken = 0
        repeat {
            let count = min(bytes.count - taken, Self.blockBytes - block.count)
            block.append(bytes.extracting(taken..<taken + count))
            taken += count
            guard block.count == Self.blockBytes || isLast && !block.isEmpty else { break }
            if number == 0 { stored.append(DirectoryKey.magic) }
            cipher.append(sealing: block.readable, number: UInt64(number), to: &stored)
            block.removeAll()
            number += 1
        } while taken < bytes.count
        return stored
    }

    /// Like `readFully`. A block that fails its tag reads as filler, so that the snapshot's checksums report damage there.
    public func read(_ descriptor: Int32, at offset: Int, count: Int, into bytes: inout ByteBuffer)
        -> Bool
    {
        var at = offset
        while at < offset + count {
            let (wanted, start) = at.quotientAndRemainder(dividingBy: Self.blockBytes)
            if wanted != number || block.isEmpty {
                var stored = ByteBuffer()
                let place = DirectoryKey.magic.count + wanted * Self.storedBlockBytes
                guard readFully(descriptor, at: place, count: Self.storedBlockBytes, into: &stored)
                else { return false }
                number = wanted
                if !cipher.open(stored.readable, number: UInt64(number), into: &block) {
                    block.append(
                        repeating: 0xFF, count: max(0, stored.count - RecordCipher.overhead))
                }
            }
            let end = min(block.count, start + offset + count - at)
            guard start < end else { break }
            bytes.append(block.readable.extracting(start..<end))
            at += end - start
        }
        return true
    }
}
