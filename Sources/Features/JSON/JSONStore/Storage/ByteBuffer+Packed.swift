internal import Bytes

// Writes the format of `Packed`.
extension ByteBuffer {
    private typealias Tag = Packed.Tag

    func packed(at offset: Int) -> Packed { Packed(readable) + offset }
    func offset(of value: Packed) -> Int { value - Packed(readable) }

    mutating func pack(integer: Int64) {
        guard integer < 0 || integer >= Tag.null - Tag.smallInteger else {
            return append(Tag.smallInteger + UInt8(integer))
        }
        pack(signed: integer, tag: Tag.integer)
    }

    private mutating func pack(signed number: Int64, tag: UInt8) {
        let extraBytes = (64 - (number < 0 ? ~number : number).leadingZeroBitCount) / 8
        append(tag + UInt8(extraBytes))
        append(littleEndian: number)
        truncate(to: count - 7 + extraBytes)
    }

    /// Numbers such as 0.5 and 19.99 are common, and would take twice their text as 8 bytes.
    mutating func pack(double: Double) {
        var factor = 1.0
        for scale in 0..<UInt8(8) {
            let scaled = double * factor
            guard scaled.magnitude < Double(Int32.max) else { break }
            let digits = Int64(scaled + (scaled < 0 ? -0.5 : 0.5))
            if (Double(digits) / factor).bitPattern == double.bitPattern {
                return pack(signed: digits, tag: Tag.decimal + scale << 2)
            }
            factor *= 10
        }
        append(Tag.double)
        append(littleEndian: double.bitPattern)
    }

    mutating func pack(string: Span<UInt8>) {
        packHeader(.string, bodyBytes: string.count)
        append(string)
    }

    mutating func packHeader(_ shape: Packed.Shape, bodyBytes: Int) {
        if shape == .string, bodyBytes < Tag.smallInteger {
            append(UInt8(bodyBytes))
        } else if bodyBytes <= UInt8.max {
            append(Tag.short + shape.rawValue)
            append(UInt8(bodyBytes))
        } else {
            append(Tag.long + shape.rawValue)
            append(littleEndian: UInt32(bodyBytes))
        }
    }

    /// Appends a header that `setHeader` must complete, and returns its offset.
    mutating func beginContainer(_ shape: Packed.Shape) -> Int {
        append(Tag.long + shape.rawValue)
        append(littleEndian: UInt32(0))
        return count - Packed.longHeaderBytes
    }

    /// Makes the container at `offset` end at `end`. The bytes behind its header may move.
    mutating func setHeader(at offset: Int, end: Int) {
        let shape = packed(at: offset).shape
        let header = offset..<self.offset(of: packed(at: offset).body.start)
        let bodyBytes = end - header.upperBound
        if bodyBytes <= UInt8.max {
            resize(header, to: Packed.shortHeaderBytes)
            overwrite(littleEndian: Tag.short + shape.rawValue, at: offset)
            overwrite(littleEndian: UInt8(bodyBytes), at: offset + 1)
        } else {
            resize(header, to: Packed.longHeaderBytes)
            overwrite(littleEndian: Tag.long + shape.rawValue, at: offset)
            overwrite(littleEndian: UInt32(bodyBytes), at: offset + 1)
        }
    }

    mutating func replace(_ range: Range<Int>, withReferenceTo page: Page.ID, _ shape: Packed.Shape)
    {
        resize(range, to: Packed.referenceBytes)
        overwrite(littleEndian: Tag.reference + shape.rawValue, at: range.lowerBound)
        overwrite(littleEndian: page, at: range.lowerBound + 1)
    }

    mutating func replace(_ range: Range<Int>, with bytes: Span<UInt8>) {
        resize(range, to: bytes.count)
        copy(bytes, to: range.lowerBound)
    }

    /// Moves the bytes behind `range` so that it has `size` bytes.
    mutating func resize(_ range: Range<Int>, to size: Int) {
        let growth = size - range.count
        guard growth != 0 else { return }
        let tail = count - range.upperBound
        invariant(tail >= 0, "a range out of bounds")
        if growth > 0 {
            reserveTightly(growth)
            commit(growth)
        }
        let behind = packed(at: range.upperBound)
        copy(behind.bytes(tail), to: range.lowerBound + size)
        if growth < 0 { truncate(to: count + growth) }
    }

    /// Spans offer no copy between ranges that may overlap.
    private mutating func copy(_ bytes: Span<UInt8>, to offset: Int) {
        guard !bytes.isEmpty else { return }
        invariant(offset >= 0 && offset + bytes.count <= count, "a copy out of bounds")
        let target = unsafe UnsafeMutableRawPointer(mutating: unsafeReadable.baseAddress!) + offset
        unsafe bytes.withUnsafeBytes {
            unsafe target.copyMemory(from: $0.baseAddress!, byteCount: $0.count)
        }
    }
}
