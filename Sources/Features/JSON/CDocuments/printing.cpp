#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstring>

#include "document_text.h"

size_t skein_print_double(void *text, double finite) {
    char *start = static_cast<char *>(text), *limit = start + SKEIN_NUMBER_BYTES_MAX;
    double magnitude = std::fabs(finite);
    if (magnitude == 0 || (magnitude >= 1e-5 && magnitude < 1e16)) {
        char *end = std::to_chars(start, limit, finite, std::chars_format::fixed).ptr;
        if (finite == static_cast<double>(static_cast<int64_t>(finite))) end = std::copy_n(".0", 2, end);
        return end - start;
    }
    // The exponent loses its plus or its leading zero. It never has both.
    char *end = std::to_chars(start, limit, finite, std::chars_format::scientific).ptr;
    char *exponent = std::find(start, end, 'e') + 1;
    if (*exponent == '-') exponent++;
    if (*exponent == '+' || *exponent == '0') end = std::copy(exponent + 1, end, exponent);
    return end - start;
}

size_t skein_print_unsigned(void *text, uint64_t value) {
    char *start = static_cast<char *>(text);
    return std::to_chars(start, start + SKEIN_NUMBER_BYTES_MAX, value).ptr - start;
}

/// Copies a word, and returns whether none of its bytes needs an escape.
template <typename Word>
static bool copyWord(uint8_t *target, const uint8_t *source) {
    constexpr Word ones = ~Word{0} / 255;
    Word word;
    std::memcpy(&word, source, sizeof word);
    std::memcpy(target, &word, sizeof word);
    // A subtraction sets the high bit of an ASCII byte only if it borrows.
    Word borrows = (word - ones * ' ') | ((word ^ ones * '"') - ones) | ((word ^ ones * '\\') - ones);
    return (borrows & ~word & ones * 0x80) == 0;
}

/// Returns how many bytes are known to need no escape. The last word may overlap the one before it.
template <typename Word>
static size_t copyWords(uint8_t *target, const uint8_t *source, size_t count) {
    size_t at = 0, last = count - sizeof(Word);
    for (; at < last; at += sizeof(Word)) {
        if (!copyWord<Word>(target + at, source + at)) return at;
    }
    return copyWord<Word>(target + last, source + last) ? count : at;
}

size_t skein_copy_unescaped(void *target, const uint8_t *source, size_t count) {
    auto copy = static_cast<uint8_t *>(target);
    size_t at = count >= 8 ? copyWords<uint64_t>(copy, source, count) : count >= 4 ? copyWords<uint32_t>(copy, source, count) : 0;
    for (; at < count && source[at] >= ' ' && source[at] != '"' && source[at] != '\\'; at++) copy[at] = source[at];
    return at;
}
