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

/// The offset of the first `part` in `text`, or -1. It takes linear time.
ptrdiff_t skein_find(const uint8_t *text, size_t count, const uint8_t *part, size_t part_count);

/// `snprintf` with `%.12g`.
int skein_format_general(char *text, size_t capacity, double value);

/// A date in UTC. Months and days of the year count from 0, days of the month from 1, and days of the week from 0 for Sunday.
typedef struct {
    int64_t is_valid, year, month, day_of_month, day_of_week, day_of_year;
} skein_date;

/// Not valid if the year does not fit into an `int`.
skein_date skein_split_time(int64_t seconds);

/// `strftime` in UTC. Returns the length, or 0 if the date is out of range or the text does not fit.
size_t skein_format_time(uint8_t *text, size_t capacity, const uint8_t *format, int64_t seconds);

/// `strptime` in UTC. Both strings end with a zero byte. Returns 0 if the text does not have the format.
int skein_parse_time(const uint8_t *text, const uint8_t *format, int64_t *seconds);

// These need not be equal on all replicas: nothing that search computes is replicated state.
double skein_log(double x);
double skein_log2(double x);
double skein_exp(double x);
double skein_pow(double x, double y);
double skein_tanh(double x);
double skein_sin(double x);
double skein_cos(double x);
double skein_asin(double x);
