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
        words.writeLine("$", word.count)
        words.writeBytes(word)
        words.writeStaticString("\r\n")
    }

    func encode(into output: inout ByteBuffer) {
        output.writeLine("*", count)
        output.writeImmutableBuffer(words)
    }
}

extension ByteBuffer {
    fileprivate mutating func writeLine(_ kind: StaticString, _ number: Int) {
        writeStaticString(kind)
        writeString(String(number))
        writeStaticString("\r\n")
    }
}
