// Reads documents from JSON text and from CBOR, and helps to print them. No function keeps state.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/// The most containers that may be open at once.
#define SKEIN_DOCUMENT_DEPTH_MAX 128
/// Enough for the text of any number.
#define SKEIN_NUMBER_BYTES_MAX 32

typedef enum __attribute__((enum_extensibility(closed))) SkeinToken {
    SkeinTokenNull,
    SkeinTokenBoolean,
    SkeinTokenInteger,
    SkeinTokenUnsigned,
    SkeinTokenDouble,
    SkeinTokenString,
    SkeinTokenName,
    SkeinTokenArray,
    SkeinTokenObject,
    SkeinTokenEnd,
} SkeinToken;

/// Takes the next token, and returns false if the value is too large. `word` has the bits of a boolean or a finite number, or
/// the length of `text`, which is valid UTF-8 and lives until the call returns.
typedef bool (*SkeinTokenHandler)(void *context, SkeinToken token, uint64_t word, const uint8_t *text);

typedef struct {
    /// A static text; null on success.
    const char *error;
    /// Of the error, in bytes. At most the length of the input.
    size_t offset;
} SkeinParseResult;

/// Reads exactly one value, of less than 4 GB. Works on a copy of the input, which is on the heap from 4 KB on.
SkeinParseResult skein_parse_json(const uint8_t *bytes, size_t count, SkeinTokenHandler handler, void *context);
/// Reads exactly one value, in the subset of CBOR that RedisJSON writes.
SkeinParseResult skein_parse_cbor(const uint8_t *bytes, size_t count, SkeinTokenHandler handler, void *context);

/// These write at most `SKEIN_NUMBER_BYTES_MAX` bytes, and return how many.
size_t skein_print_double(void *text, double finite);
size_t skein_print_unsigned(void *text, uint64_t value);

/// Copies bytes up to the first that needs an escape, and returns how many. May write to all `count` bytes of `target`.
size_t skein_copy_unescaped(void *target, const uint8_t *source, size_t count);

#ifdef __cplusplus
}
#endif
