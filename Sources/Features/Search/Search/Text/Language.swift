internal import CSearch

/// A language that Snowball has a stemmer for. The list is fixed, so that all replicas accept the same definitions.
public enum Language: String, CaseIterable, Sendable {
    case arabic, armenian, basque, catalan, danish, dutch, english, finnish, french, german, greek
    case hindi, hungarian, indonesian, irish, italian, lithuanian, nepali, norwegian, portuguese
    case romanian, russian, serbian, spanish, swedish, tamil, turkish, yiddish

    /// Takes the name in any case.
    public init(_ name: [UInt8]) throws(SearchError) {
        guard let language = Self(rawValue: name.keyword.lowercased()) else {
            throw .unsupported("The language \(name.excerpt)")
        }
        self = language
    }
}

/// Reduces words to their stems.
@safe
final class Stemmer {
    /// Longer words are their own stems.
    private static let wordBytesMax = 64

    private let snowball: OpaquePointer?

    init(_ language: Language) { unsafe snowball = skein_stemmer_new(language.rawValue) }
    deinit { unsafe skein_stemmer_free(snowball) }

    /// Nil if the word is its own stem.
    func stem(of word: Span<UInt8>) -> [UInt8]? {
        guard unsafe snowball != nil, (1...Self.wordBytesMax).contains(word.count) else {
            return nil
        }
        return unsafe word.withUnsafeBufferPointer { word in
            var count = 0
            guard let start = unsafe skein_stem(snowball, word.baseAddress, word.count, &count)
            else { return nil }
            let stem = unsafe UnsafeBufferPointer(start: start, count: count)
            return unsafe count == 0 || stem.elementsEqual(word) ? nil : Array(stem)
        }
    }
}
