#include "pattern.h"

#include <re2/re2.h>

struct skein_pattern : RE2 {
    using RE2::RE2;
};

static re2::StringPiece piece(const uint8_t *text, size_t count) {
    return {count ? reinterpret_cast<const char *>(text) : "", count};
}

skein_pattern *skein_pattern_compile(const uint8_t *text, size_t count, size_t memory_max) {
    RE2::Options options(RE2::Quiet);
    options.set_max_mem(static_cast<int64_t>(memory_max));
    options.set_never_capture(true);
    auto pattern = new skein_pattern(piece(text, count), options);
    auto error = pattern->error_code();
    if (error != RE2::ErrorPatternTooLarge && error != RE2::ErrorRepeatSize) return pattern;
    delete pattern;
    return nullptr;
}

void skein_pattern_free(skein_pattern *pattern) { delete pattern; }

size_t skein_pattern_size(const skein_pattern *pattern) {
    return pattern->ok() ? static_cast<size_t>(pattern->ProgramSize()) : 0;
}

bool skein_pattern_search(const skein_pattern *pattern, const uint8_t *text, size_t count) {
    return pattern->ok() && pattern->Match(piece(text, count), 0, count, RE2::UNANCHORED, nullptr, 0);
}
