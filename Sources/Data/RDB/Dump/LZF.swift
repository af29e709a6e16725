internal import Bytes

/// Expands strings that Redis has compressed with LZF, the format of Marc Lehmann's LibLZF.
///
/// The format is a sequence of runs. A first byte below 32 announces that many bytes and one more.
/// Any other is three bits of length and, with the byte behind it, 13 bits of distance: the run
/// repeats earlier output. Length 7 continues in a byte of its own.
enum LZF {
    /// Appends exactly `count` bytes to `output`.
    static func expand(
        _ input: Span<UInt8>, count: Int, into output: inout ByteBuffer
    ) throws(DecodeError) {
        let start = output.count
        let end = start + count
        var reader = ByteReader(input)
        while reader.remaining > 0 {
            let control = Int(try reader.read(UInt8.self))
            guard control >= 32 else {
                output.append(try reader.readBytes(control + 1))
                guard output.count <= end else { throw .invalid("compressed string") }
                continue
            }
            var length = control >> 5 + 2
            if length == 9 { length += Int(try reader.read(UInt8.self)) }
            let distance = (control & 31) << 8 + Int(try reader.read(UInt8.self)) + 1
            guard distance <= output.count - start, output.count + length <= end else {
                throw .invalid("compressed string")
            }
            // The run may overlap what it produces.
            for _ in 0..<length {
                let byte = output.readable[output.count - distance]
                output.append(byte)
            }
        }
        guard output.count == end else { throw .invalid("compressed string") }
    }
}
