internal import Bytes
internal import CSearch

/// What scores need to know of a whole index. The groups' parts add up, so scores do not depend on how it is divided.
public struct Statistics {
    public internal(set) var documents = 0
    /// The sum of their lengths.
    var words = 0
    /// For each of a plan's `leaves`, the number of documents that match it.
    var matches: [Int] = []

    public init() {}

    /// Adds those of other documents.
    public mutating func add(_ other: Statistics) {
        documents &+= other.documents
        words &+= other.words
        matches = matches.isEmpty ? other.matches : zip(matches, other.matches).map(&+)
    }

    func encode(into bytes: inout ByteBuffer) {
        for number in [documents, words, matches.count] + matches { bytes.append(integer: number) }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        documents = try reader.readInteger()
        words = try reader.readInteger()
        for _ in 0..<(try reader.readCount()) { matches.append(try reader.readInteger()) }
    }
}

/// The scoring functions, with the constants of Redis 8.
public enum Scorer: String {
    /// Okapi BM25 with k1 = 1.2 and b = 0.75.
    case bm25Standard = "BM25STD"
    case bm25Bounded = "BM25STD.TANH"
    /// Redis's older variant, which ignores the document's length.
    case bm25 = "BM25"
    case tfidf = "TFIDF"
    case tfidfByLength = "TFIDF.DOCNORM"
    case dismax = "DISMAX"
    case documentScore = "DOCSCORE"

    var needsStatistics: Bool { self != .dismax && self != .documentScore }

    /// The function that scores one leaf of a query in a document, given its frequency there and the document's length.
    func function(ofLeaf leaf: Int, _ statistics: Statistics) -> (Double, Double) -> Double {
        // Documents may have changed since they were counted.
        let all = Double(max(1, statistics.documents))
        let matches = min(
            all, Double(max(1, leaf < statistics.matches.count ? statistics.matches[leaf] : 1)))
        let average = Double(max(1, statistics.words)) / all
        let rarity = skein_log2(1 + all / matches).rounded(.down)
        switch self {
        case .bm25Standard, .bm25Bounded:
            let rarity = skein_log(1 + (all - matches + 0.5) / (matches + 0.5))
            return { rarity * $0 * 2.2 / ($0 + 1.2 * (0.25 + 0.75 * $1 / average)) }
        case .bm25:
            let damping = Double(1.2 as Float) * (0.5 + 0.5 * average)
            return { frequency, _ in rarity * frequency / (frequency + damping) }
        case .tfidf, .tfidfByLength: return { frequency, _ in rarity * frequency }
        case .dismax, .documentScore: return { frequency, _ in frequency }
        }
    }

    /// A document's score, given the sum over the query's leaves.
    func score(of document: Segment.Document, sum: Double) -> Double {
        let factor = Double(document.score)
        let score =
            switch self {
            case .bm25Standard, .bm25: factor * sum
            case .bm25Bounded: skein_tanh(factor * sum / 4)
            case .tfidf:
                factor * sum / (document.frequencyMax > 0 ? Double(document.frequencyMax) : 1)
            case .tfidfByLength: factor * sum / Double(max(1, document.length))
            case .dismax: sum
            case .documentScore: factor
            }
        return score.isNaN ? 0 : score
    }
}
