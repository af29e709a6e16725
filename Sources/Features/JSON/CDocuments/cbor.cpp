// CBOR as RedisJSON writes it: definite lengths, texts as names, and the little-endian typed arrays of RFC 8746.
// libcbor's streaming decoder reads one head at a time, so a length in the input never causes an allocation.
#include <cbor.h>
#include <rapidjson/encodings.h>
#include <rapidjson/memorystream.h>

#include <charconv>
#include <type_traits>

#include "tokens.h"

using namespace skein;

namespace {

constexpr char invalid[] = "invalid or unsupported CBOR";

/// A scalar, or the beginning of a container or of a tagged value.
struct Head {
    enum Kind { Unsupported, Null, Boolean, Unsigned, Negative, Float, Text, Bytes, Array, Map, Tag } kind = Unsupported;
    uint64_t argument = 0;
    const uint8_t *bytes = nullptr;
    double number = 0;
};

template <Head::Kind kind, typename Number>
void onArgument(void *head, Number argument) { *static_cast<Head *>(head) = {kind, argument}; }

template <Head::Kind kind, typename Count>
void onString(void *head, cbor_data bytes, Count count) { *static_cast<Head *>(head) = {kind, count, bytes}; }

template <typename Number>
void onFloat(void *head, Number number) { *static_cast<Head *>(head) = {Head::Float, 0, nullptr, number}; }

cbor_callbacks makeCallbacks() {
    cbor_callbacks on = cbor_empty_callbacks;
    on.null = [](void *head) { static_cast<Head *>(head)->kind = Head::Null; };
    on.boolean = onArgument<Head::Boolean>;
    on.uint8 = onArgument<Head::Unsigned>;
    on.uint16 = onArgument<Head::Unsigned>;
    on.uint32 = onArgument<Head::Unsigned>;
    on.uint64 = onArgument<Head::Unsigned>;
    on.negint8 = onArgument<Head::Negative>;
    on.negint16 = onArgument<Head::Negative>;
    on.negint32 = onArgument<Head::Negative>;
    on.negint64 = onArgument<Head::Negative>;
    on.float2 = on.float4 = onFloat;
    on.float8 = onFloat;
    on.string = onString<Head::Text>;
    on.byte_string = onString<Head::Bytes>;
    on.array_start = onArgument<Head::Array>;
    on.map_start = onArgument<Head::Map>;
    on.tag = onArgument<Head::Tag>;
    return on;
}

bool isUTF8(const Head &text) {
    rapidjson::MemoryStream stream(reinterpret_cast<const char *>(text.bytes), text.argument);
    for (unsigned codePoint; stream.Tell() < text.argument;) {
        if (!rapidjson::UTF8<>::Decode(stream, &codePoint)) return false;
    }
    return true;
}

struct Float16 { uint8_t low, high; };
struct BFloat16 { uint16_t bits; };

struct Parser {
    const uint8_t *bytes;
    size_t count;
    Tokens tokens;
    size_t offset = 0;
    cbor_callbacks callbacks = makeCallbacks();

    Head next() {
        Head head;
        if (offset == count) return head;
        cbor_decoder_result result = cbor_stream_decode(bytes + offset, count - offset, &callbacks, &head);
        // In some versions of libcbor, a length near 2^64 wraps around.
        if (result.status != CBOR_DECODER_FINISHED || (head.bytes && head.argument >= count - offset)) return {};
        offset += result.read;
        return head;
    }

    /// `Tokens::begin` bounds the recursion.
    bool value() {
        Head head = next();
        switch (head.kind) {
        case Head::Null: return tokens.add(SkeinTokenNull);
        case Head::Boolean: return tokens.add(SkeinTokenBoolean, head.argument);
        case Head::Unsigned: return add(head.argument);
        case Head::Negative: return head.argument <= INT64_MAX ? tokens.add(SkeinTokenInteger, ~head.argument) : tokens.fail(outOfRange);
        case Head::Float: return add(head.number);
        case Head::Text: return text(SkeinTokenString, head);
        case Head::Array: return container(SkeinTokenArray, head.argument);
        case Head::Map: return container(SkeinTokenObject, head.argument);
        case Head::Tag: return tagged(head.argument);
        default: return tokens.fail(invalid);
        }
    }

    bool text(SkeinToken token, const Head &head) {
        if (head.kind != Head::Text) return tokens.fail(invalid);
        return isUTF8(head) ? tokens.add(token, head.argument, head.bytes) : tokens.fail(invalidUnicode);
    }

    bool container(SkeinToken token, uint64_t children) {
        if (!tokens.begin(token)) return false;
        for (; children > 0; children--) {
            if (token == SkeinTokenObject && !text(SkeinTokenName, next())) return false;
            if (!value()) return false;
        }
        return tokens.end();
    }

    bool tagged(uint64_t tag) {
        switch (tag) {
        case 64: return typedArray<uint8_t>();
        case 69: return typedArray<uint16_t>();
        case 70: return typedArray<uint32_t>();
        case 71: return typedArray<uint64_t>();
        case 72: return typedArray<int8_t>();
        case 77: return typedArray<int16_t>();
        case 78: return typedArray<int32_t>();
        case 79: return typedArray<int64_t>();
        case 84: return typedArray<Float16>();
        case 85: return typedArray<float>();
        case 86: return typedArray<double>();
        case 65536: return typedArray<BFloat16>();
        default: return tokens.fail(invalid);
        }
    }

    template <typename Element>
    bool typedArray() {
        Head head = next();
        if (head.kind != Head::Bytes || head.argument % sizeof(Element) != 0) return tokens.fail(invalid);
        if (!tokens.begin(SkeinTokenArray)) return false;
        for (size_t at = 0; at < head.argument; at += sizeof(Element)) {
            Element element;
            std::memcpy(&element, head.bytes + at, sizeof element);
            if (!add(element)) return false;
        }
        return tokens.end();
    }

    template <typename Integer>
    bool add(Integer value) { return tokens.add(std::is_signed_v<Integer> ? SkeinTokenInteger : SkeinTokenUnsigned, value); }

    bool add(double value) { return tokens.addDouble(value); }

    /// RedisJSON prints these elements with the digits of a float. Clients must go on reading 0.3, not 0.30000001192092896.
    bool add(float value) {
        char digits[SKEIN_NUMBER_BYTES_MAX];
        double widened = value;
        std::from_chars(digits, std::to_chars(digits, digits + sizeof digits, value, std::chars_format::scientific).ptr, widened);
        return add(widened);
    }

    bool add(Float16 value) {
        const uint8_t item[] = {0xf9, value.high, value.low};
        Head head;
        (void)cbor_stream_decode(item, sizeof item, &callbacks, &head);
        return add(static_cast<float>(head.number));
    }

    bool add(BFloat16 value) { return add(__builtin_bit_cast(float, uint32_t{value.bits} << 16)); }
};

}  // namespace

SkeinParseResult skein_parse_cbor(const uint8_t *bytes, size_t count, SkeinTokenHandler handler, void *context) {
    Parser parser{bytes, count, {handler, context}};
    if (parser.value() && parser.offset < count) parser.tokens.fail(trailingCharacters);
    return {parser.tokens.error, parser.offset};
}
