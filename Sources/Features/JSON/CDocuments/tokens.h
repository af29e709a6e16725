#pragma once

#include <cmath>
#include <cstring>

#include "document_text.h"

namespace skein {

inline constexpr char invalidUnicode[] = "invalid unicode code point";
inline constexpr char outOfRange[] = "number out of range";
inline constexpr char trailingCharacters[] = "trailing characters";
inline constexpr char tooLarge[] = "the value is too large";

/// Passes a parser's tokens on. Each function returns false if it has set `error`.
struct Tokens {
    SkeinTokenHandler handler;
    void *context;
    int depth = 0;
    const char *error = nullptr;

    bool fail(const char *reason) {
        error = reason;
        return false;
    }

    bool add(SkeinToken token, uint64_t word = 0, const void *text = nullptr) {
        return handler(context, token, word, static_cast<const uint8_t *>(text)) || fail(tooLarge);
    }

    bool addDouble(double value) {
        uint64_t bits;
        std::memcpy(&bits, &value, sizeof bits);
        return std::isfinite(value) ? add(SkeinTokenDouble, bits) : fail(outOfRange);
    }

    bool begin(SkeinToken container) {
        return ++depth <= SKEIN_DOCUMENT_DEPTH_MAX ? add(container) : fail("recursion limit exceeded");
    }

    bool end() {
        depth--;
        return add(SkeinTokenEnd);
    }
};

}  // namespace skein
