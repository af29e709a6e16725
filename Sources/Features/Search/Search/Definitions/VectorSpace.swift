internal import Bytes

/// The type of a vector field, and the distances within it. Every search is exact.
///
/// In memory, a vector consists of `Double`s if its type is FLOAT64, and otherwise of `Float`s. For COSINE it has length 1.
public struct VectorSpace: Equatable {
    public enum Element: String {
        case float32 = "FLOAT32"
        case float64 = "FLOAT64"
        case float16 = "FLOAT16"
        case bfloat16 = "BFLOAT16"
        case int8 = "INT8"
        case uint8 = "UINT8"

        var bytes: Int {
            switch self {
            case .float64: 8
            case .float32: 4
            case .float16, .bfloat16: 2
            case .int8, .uint8: 1
            }
        }
    }

    public enum Metric: String {
        /// The square of the Euclidean distance.
        case euclidean = "L2"
        /// 1 minus the inner product.
        case innerProduct = "IP"
        /// 1 minus the cosine of the angle.
        case cosine = "COSINE"
    }

    /// FLAT or HNSW, as declared.
    public let algorithm: String
    public let element: Element
    public let dimensions: Int
    public let metric: Metric
    /// The declared `M` and `EF_CONSTRUCTION` of HNSW. They have no effect.
    public private(set) var neighbors = 16, candidates = 200

    /// Reads `algorithm count (name value) ...`.
    init(from words: inout ArgumentReader) throws(SearchError) {
        let word = try words.string(for: "VECTOR")
        algorithm = word.keyword
        guard algorithm == "FLAT" || algorithm == "HNSW" else {
            throw .unsupported("The vector algorithm \(word.excerpt)")
        }
        var options = ArgumentReader(try words.list(for: algorithm))
        var (element, dimensions, metric): (Element?, Int?, Metric?)
        while let word = options.next() {
            switch word.keyword {
            case "TYPE": element = Element(rawValue: try options.string(for: "TYPE").keyword)
            case "DIM":
                dimensions = try options.integer(for: "DIM", in: 1...SearchLimits.dimensionsMax)
            case "DISTANCE_METRIC":
                metric = Metric(rawValue: try options.string(for: "DISTANCE_METRIC").keyword)
            case "M": neighbors = try options.integer(for: "M")
            case "EF_CONSTRUCTION": candidates = try options.integer(for: "EF_CONSTRUCTION")
            case "INITIAL_CAP", "BLOCK_SIZE", "EF_RUNTIME", "EPSILON":
                _ = try options.number(for: word.keyword, in: 0...Double.greatestFiniteMagnitude)
            default: throw ArgumentReader.unknown(word)
            }
        }
        guard let element, let dimensions, let metric else {
            throw ArgumentReader.bad(algorithm, "Expected a valid TYPE, DIM and DISTANCE_METRIC")
        }
        self.element = element
        self.dimensions = dimensions
        self.metric = metric
    }

    /// The length of a vector in a hash or a query.
    var blobBytes: Int { dimensions * element.bytes }
    /// Its length in memory.
    var storedBytes: Int { dimensions * (element == .float64 ? 8 : 4) }

    /// Replaces `numbers` with those of a little-endian blob of `blobBytes`.
    func decode(_ blob: Span<UInt8>, into numbers: inout [Double]) {
        func convert<Bits: BitwiseCopyable>(_ value: (Bits) -> Double) {
            let bytes = unsafe blob.bytes
            for at in 0..<dimensions {
                let offset = at * MemoryLayout<Bits>.size
                numbers.append(
                    value(unsafe bytes.unsafeLoadUnaligned(fromByteOffset: offset, as: Bits.self)))
            }
        }
        numbers.removeAll(keepingCapacity: true)
        switch element {
        case .float64: convert { (value: Double) in value }
        case .float32: convert { (value: Float) in Double(value) }
        case .float16: convert { (value: Float16) in Double(value) }
        case .bfloat16: convert { (bits: UInt16) in Double(Float(bitPattern: UInt32(bits) << 16)) }
        case .int8: convert { (value: Int8) in Double(value) }
        case .uint8: convert { (value: UInt8) in Double(value) }
        }
    }

    /// Appends a vector in its form in memory. Returns false if a number is not finite in that form.
    func store(_ numbers: [Double], to bytes: inout ByteBuffer) -> Bool {
        var scale = 1.0
        if metric == .cosine {
            let length = numbers.reduce(0) { $0 + $1 * $1 }.squareRoot()
            guard length.isFinite else { return false }
            if length > 0 { scale = 1 / length }
        }
        for number in numbers {
            if element == .float64 {
                guard number.isFinite else { return false }
                bytes.append(double: number * scale)
            } else {
                let short = Float(number * scale)
                guard short.isFinite else { return false }
                bytes.append(littleEndian: short.bitPattern)
            }
        }
        return true
    }

    /// The smallest distance between `query` and the vectors that lie behind each other in `stored`. Never NaN.
    func distance(from query: Span<UInt8>, toNearestOf stored: Span<UInt8>) -> Double {
        var nearest = Double.infinity
        for start in stride(from: 0, to: stored.count, by: query.count) {
            let other = stored.extracting(start..<start + query.count)
            let distance =
                element == .float64
                ? distance(query, other, as: SIMD8<Double>.self)
                : Double(distance(query, other, as: SIMD16<Float>.self))
            if distance < nearest { nearest = distance }
        }
        return nearest
    }

    @inline(__always)
    private func distance<Lanes: SIMD & BitwiseCopyable>(
        _ one: Span<UInt8>, _ other: Span<UInt8>, as _: Lanes.Type
    ) -> Lanes.Scalar where Lanes.Scalar: BinaryFloatingPoint & BitwiseCopyable {
        // Both have the same length, and the loops stay within it.
        func load<Value: BitwiseCopyable>(_ bytes: Span<UInt8>, _ at: Int) -> Value {
            unsafe bytes.bytes.unsafeLoadUnaligned(fromUncheckedByteOffset: at, as: Value.self)
        }
        let isEuclidean = metric == .euclidean
        let whole = one.count - one.count % MemoryLayout<Lanes>.size
        var sums = Lanes.zero
        for at in stride(from: 0, to: whole, by: MemoryLayout<Lanes>.size) {
            let (a, b): (Lanes, Lanes) = (load(one, at), load(other, at))
            sums += isEuclidean ? (a - b) * (a - b) : a * b
        }
        var sum = sums.sum()
        for at in stride(from: whole, to: one.count, by: MemoryLayout<Lanes.Scalar>.size) {
            let (a, b): (Lanes.Scalar, Lanes.Scalar) = (load(one, at), load(other, at))
            sum += isEuclidean ? (a - b) * (a - b) : a * b
        }
        return isEuclidean ? sum : 1 - sum
    }
}
