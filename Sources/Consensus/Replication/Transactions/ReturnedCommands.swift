internal import Bytes

/// The newest commands that the group gave back to their origins, because they need keys of other groups. Part of the
/// replicated state.
///
/// What their clients have sent behind them is given back, too. It would otherwise take effect first.
struct ReturnedCommands {
    /// By node, each with its numbers ascending.
    private var origins: [(origin: Origin, numbers: [UInt64])] = []
    /// Commands whose keys left in a split count, too. Set by the first split.
    var includesMoved = false

    var isEmpty: Bool { origins.isEmpty && !includesMoved }

    func contains(_ number: UInt64, of origin: Origin) -> Bool {
        guard number > 0, !origins.isEmpty else { return false }
        for (known, numbers) in origins where known == origin {
            // From the back: nearly all questions are about newer commands.
            return numbers.last { $0 <= number } == number
        }
        return false
    }

    mutating func add(_ number: UInt64, of origin: Origin) {
        origins.removeAll { $0.origin.node == origin.node && $0.origin != origin }
        let at = origins.firstIndex { $0.origin.node >= origin.node } ?? origins.count
        if at == origins.count || origins[at].origin != origin {
            origins.insert((origin, []), at: at)
        }
        if origins[at].numbers.count >= ReplicationLimits.returnedCommandsMax {
            origins[at].numbers.removeFirst()
        }
        let place = origins[at].numbers.lastIndex { $0 < number }.map { $0 + 1 } ?? 0
        origins[at].numbers.insert(number, at: place)
    }
}

// In an image: u8 includes moved | count | (origin | count | number ...) ...
extension ReturnedCommands {
    func encode(into image: inout ByteBuffer) {
        image.append(includesMoved ? 1 : 0)
        image.append(varint: UInt64(origins.count))
        for (origin, numbers) in origins {
            origin.encode(into: &image)
            image.append(varint: UInt64(numbers.count))
            for number in numbers { image.append(varint: number) }
        }
    }

    init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.init()
        includesMoved = try reader.read(UInt8.self) == 1
        for _ in 0..<(try reader.readCount()) {
            let origin = try Origin(from: &reader)
            for _ in 0..<(try reader.readCount()) { add(try reader.readVarint(), of: origin) }
        }
    }
}
