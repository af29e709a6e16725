// Regular expressions for the `=~` of paths. RE2 does not backtrack, so their cost is known in advance.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct skein_pattern skein_pattern;

/// Returns NULL if the pattern needs more than `memory_max` bytes. An invalid pattern matches nothing.
skein_pattern *skein_pattern_compile(const uint8_t *text, size_t count, size_t memory_max);
void skein_pattern_free(skein_pattern *pattern);

/// The most instructions that a search executes for each byte.
size_t skein_pattern_size(const skein_pattern *pattern);

/// Whether any part of the text matches.
bool skein_pattern_search(const skein_pattern *pattern, const uint8_t *text, size_t count);

#ifdef __cplusplus
}
#endif
