// What search needs from utf8proc, Snowball and the C library.
#pragma once

#include <stddef.h>
#include <stdint.h>

/// The lower case of one character.
typedef struct {
    /// Its UTF-8, first byte lowest.
    uint32_t bytes;
    uint8_t count;
    /// The length of the original.
    uint8_t consumed;
} skein_lowercase_result;

/// Lowers the first character of a text that is not empty. An invalid byte stands for itself.
skein_lowercase_result skein_lowercase(const uint8_t *text, size_t count);

typedef struct sb_stemmer skein_stemmer;

/// NULL if Snowball lacks the language.
skein_stemmer *skein_stemmer_new(const char *language);
void skein_stemmer_free(skein_stemmer *stemmer);

/// The stem, valid until the next call. NULL unless the word is valid UTF-8.
const uint8_t *skein_stem(skein_stemmer *stemmer, const uint8_t *word, size_t count, size_t *stem_count);

/// Whether `text` contains `part`, in linear time.
int skein_contains(const uint8_t *text, size_t count, const uint8_t *part, size_t part_count);

/// `snprintf` with `%.12g`.
int skein_format_general(char *text, size_t capacity, double value);

// These need not be equal on all replicas: nothing that search computes is replicated state.
double skein_log(double x);
double skein_log2(double x);
double skein_exp(double x);
double skein_pow(double x, double y);
double skein_tanh(double x);
double skein_sin(double x);
double skein_cos(double x);
double skein_asin(double x);
