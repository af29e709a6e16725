internal import Foundation
internal import NIOCore
internal import Skein

/// A command that is encoded as it is built. The client library's allocates for each word.
struct NodeCommand {
    private var count = 0
    private var words = ByteBufferAllocator().buffer(capacity: 256)

    init() {}

    init(_ words: any CommandArgument...) {
        for word in words { add(word.argumentBytes) }
    }

    var bytes: Int { words.readableBytes }

    mutating func add(_ word: Key) { word.withUnsafeBytes { add(raw: $0) } }
    mutating func add(_ word: Data) { word.withUnsafeBytes { add(raw: $0) } }
    mutating func add(_ number: some BinaryInteger) { add(String(number)) }

    mutating func add(_ word: String) {
        var word = word
        word.withUTF8 { add(raw: UnsafeRawBufferPointer($0)) }
    }

    mutating func add(_ range: KeyRange) {
        add(range.start)
        add(range.end ?? [0])
    }

    mutating func add(within keys: KeySet) {
        guard keys.ranges != [.all] else { return }
        add("WITHIN")
        add(keys.ranges.count)
        for range in keys.ranges { add(range) }
    }

    private mutating func add(raw word: UnsafeRawBufferPointer) {
        count += 1
        words.write("$", word.count, word)
    }

    func encode(into output: inout ByteBuffer) {
        output.write("*", count)
        output.writeImmutableBuffer(words)
    }
}

extension ByteBuffer {
    /// Writes a RESP header, and then the word, if any. In one piece, because each write checks the buffer's owner and capacity.
    fileprivate mutating func write(
        _ kind: Unicode.Scalar, _ count: Int, _ word: UnsafeRawBufferPointer? = nil
    ) {
        writeWithUnsafeMutableBytes(minimumWritableBytes: 24 + (word?.count ?? 0)) { space in
            var length = 0
            func put(_ byte: UInt8) { space[exchange(&length, with: length + 1)] = byte }
            func endLine() {
                put(UInt8(ascii: "\r"))
                put(UInt8(ascii: "\n"))
            }
            func put(digitsOf number: Int) {
                if number >= 10 { put(digitsOf: number / 10) }
                put(UInt8(ascii: "0") + UInt8(number % 10))
            }
            put(UInt8(ascii: kind))
            put(digitsOf: count)
            endLine()
            guard let word else { return length }
            UnsafeMutableRawBufferPointer(rebasing: space[length...]).copyMemory(from: word)
            length += word.count
            endLine()
            return length
        }
    }
}
