// JSON text, with RapidJSON's iterative reader. It passes numbers as text, because its own conversion is not always correctly
// rounded. That of <charconv> is, so all replicas get the same bits.
#include <rapidjson/reader.h>

#include <algorithm>
#include <charconv>
#include <cstdlib>
#include <memory>

#include "tokens.h"

using namespace rapidjson;
using namespace skein;

namespace {

/// Zeros after the input. The first one ends it, and the others may be read with it.
constexpr size_t paddingBytes = 16;

/// The number of bytes before the first quote, backslash, control character or byte outside ASCII.
inline size_t plainCount(const char *text) {
    static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__);
    using Block = int8_t __attribute__((vector_size(16)));
    for (size_t count = 0;; count += sizeof(Block)) {
        Block block;
        std::memcpy(&block, text + count, sizeof block);
        auto special = (block < ' ') | (block == '"') | (block == '\\');
        uint64_t halves[2];
        std::memcpy(halves, &special, sizeof halves);
        if (halves[0]) return count + __builtin_ctzll(halves[0]) / 8;
        if (halves[1]) return count + 8 + __builtin_ctzll(halves[1]) / 8;
    }
}

struct StrictUTF8 : UTF8<> {
    using UTF8::Encode;
    using UTF8::Validate;

    /// Takes a whole run of ASCII, where RapidJSON would take one character.
    static RAPIDJSON_FORCEINLINE bool Validate(InsituStringStream &input, InsituStringStream &output) {
        size_t count = plainCount(input.src_);
        if (count == 0) return UTF8::Validate(input, output);
        if (output.dst_ != input.src_) std::memmove(output.dst_, input.src_, count);
        input.src_ += count;
        output.dst_ += count;
        return true;
    }

    /// RapidJSON 1.1 accepts an escaped low surrogate without a high one. This function cannot fail, so it makes the
    /// next byte invalid.
    static void Encode(InsituStringStream &stream, unsigned codePoint) {
        if (codePoint >= 0xdc00 && codePoint <= 0xdfff) *stream.src_ = '\xff';
        UTF8::Encode(stream, codePoint);
    }
};

template <typename Number>
bool convert(const char *text, SizeType count, Number &number) {
    auto result = std::from_chars(text, text + count, number);
    return result.ec == std::errc() && result.ptr == text + count;
}

struct Handler : BaseReaderHandler<StrictUTF8, Handler> {
    Tokens tokens;

    bool Null() { return tokens.add(SkeinTokenNull); }
    bool Bool(bool value) { return tokens.add(SkeinTokenBoolean, value); }
    bool String(const char *text, SizeType count, bool) { return tokens.add(SkeinTokenString, count, text); }
    bool Key(const char *text, SizeType count, bool) { return tokens.add(SkeinTokenName, count, text); }
    bool StartArray() { return tokens.begin(SkeinTokenArray); }
    bool StartObject() { return tokens.begin(SkeinTokenObject); }
    bool EndArray(SizeType) { return tokens.end(); }
    bool EndObject(SizeType) { return tokens.end(); }

    /// As in RedisJSON, -0 and integers beyond 64 bits become doubles.
    bool RawNumber(const char *text, SizeType count, bool) {
        if (uint64_t value; convert(text, count, value)) return tokens.add(SkeinTokenUnsigned, value);
        if (int64_t value; *text == '-' && convert(text, count, value) && value != 0) return tokens.add(SkeinTokenInteger, value);
        if (double value; convert(text, count, value)) return tokens.addDouble(value);
        // Only strtod tells underflow from overflow.
        return tokens.addDouble(std::strtod(text, nullptr));
    }
};

/// In the words of RedisJSON.
const char *describe(ParseErrorCode code) {
    switch (code) {
    case kParseErrorDocumentRootNotSingular: return trailingCharacters;
    case kParseErrorObjectMissName: return "key must be a string";
    case kParseErrorObjectMissColon: return "expected `:`";
    case kParseErrorObjectMissCommaOrCurlyBracket: return "expected `,` or `}`";
    case kParseErrorArrayMissCommaOrSquareBracket: return "expected `,` or `]`";
    case kParseErrorStringUnicodeEscapeInvalidHex:
    case kParseErrorStringEscapeInvalid:
    case kParseErrorStringMissQuotationMark: return "invalid escape or control character";
    case kParseErrorStringUnicodeSurrogateInvalid:
    case kParseErrorStringInvalidEncoding: return invalidUnicode;
    case kParseErrorNumberTooBig: return outOfRange;
    case kParseErrorNumberMissFraction:
    case kParseErrorNumberMissExponent: return "invalid number";
    default: return "expected value";
    }
}

}  // namespace

SkeinParseResult skein_parse_json(const uint8_t *bytes, size_t count, SkeinTokenHandler handler, void *context) {
    if (count > UINT32_MAX) return {tooLarge, 0};
    char small[4096];
    std::unique_ptr<char[]> large(count + paddingBytes > sizeof small ? new char[count + paddingBytes] : nullptr);
    char *text = large ? large.get() : small;
    if (count > 0) std::memcpy(text, bytes, count);
    std::memset(text + count, 0, paddingBytes);

    // The reader keeps two numbers for each open container, and the pool a header.
    constexpr size_t stackBytes = 2 * sizeof(SizeType) * (SKEIN_DOCUMENT_DEPTH_MAX + 2);
    alignas(16) char stack[stackBytes + 128];
    MemoryPoolAllocator<> pool(stack, sizeof stack);
    GenericReader<StrictUTF8, StrictUTF8, MemoryPoolAllocator<>> reader(&pool, stackBytes);

    constexpr unsigned flags = kParseIterativeFlag | kParseInsituFlag | kParseValidateEncodingFlag | kParseNumbersAsStringsFlag;
    InsituStringStream stream(text);
    Handler events{{}, {handler, context}};
    ParseResult result = reader.Parse<flags>(stream, events);
    // To the reader, any zero is the end.
    if (!result.IsError()) return {stream.Tell() < count ? trailingCharacters : nullptr, stream.Tell()};
    size_t offset = std::min(result.Offset(), count);
    if (events.tokens.error) return {events.tokens.error, offset};
    return {offset == count ? "EOF while parsing a value" : describe(result.Code()), offset};
}
