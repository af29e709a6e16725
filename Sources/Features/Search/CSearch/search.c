#define _GNU_SOURCE
#include "CSearch.h"

#include <libstemmer.h>
#include <math.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <utf8proc.h>

skein_lowercase_result skein_lowercase(const uint8_t *text, size_t count) {
    utf8proc_int32_t character;
    utf8proc_ssize_t consumed = utf8proc_iterate(text, count < 4 ? (utf8proc_ssize_t)count : 4, &character);
    if (consumed <= 0) return (skein_lowercase_result){text[0], 1, 1};
    uint8_t bytes[4] = {0};
    utf8proc_ssize_t length = utf8proc_encode_char(utf8proc_tolower(character), bytes);
    uint32_t packed = bytes[0] | bytes[1] << 8 | bytes[2] << 16 | (uint32_t)bytes[3] << 24;
    return (skein_lowercase_result){packed, (uint8_t)length, (uint8_t)consumed};
}

skein_stemmer *skein_stemmer_new(const char *language) { return sb_stemmer_new(language, "UTF_8"); }

void skein_stemmer_free(skein_stemmer *stemmer) { sb_stemmer_delete(stemmer); }

const uint8_t *skein_stem(skein_stemmer *stemmer, const uint8_t *word, size_t count, size_t *stem_count) {
    for (size_t at = 0; at < count;) {
        utf8proc_int32_t character;
        utf8proc_ssize_t consumed = utf8proc_iterate(word + at, (utf8proc_ssize_t)(count - at), &character);
        if (consumed <= 0) return NULL;
        at += (size_t)consumed;
    }
    const uint8_t *stem = sb_stemmer_stem(stemmer, word, (int)count);
    if (stem) *stem_count = (size_t)sb_stemmer_length(stemmer);
    return stem;
}

ptrdiff_t skein_find(const uint8_t *text, size_t count, const uint8_t *part, size_t part_count) {
    if (part_count == 0) return 0;
    const uint8_t *found = count >= part_count ? memmem(text, count, part, part_count) : NULL;
    return found ? found - text : -1;
}

skein_date skein_split_time(int64_t seconds) {
    time_t time = seconds;
    struct tm parts;
    if (!gmtime_r(&time, &parts)) return (skein_date){0};
    return (skein_date){1, (int64_t)parts.tm_year + 1900, parts.tm_mon, parts.tm_mday, parts.tm_wday, parts.tm_yday};
}

size_t skein_format_time(uint8_t *text, size_t capacity, const uint8_t *format, int64_t seconds) {
    time_t time = seconds;
    struct tm parts;
    return gmtime_r(&time, &parts) ? strftime((char *)text, capacity, (const char *)format, &parts) : 0;
}

int skein_parse_time(const uint8_t *text, const uint8_t *format, int64_t *seconds) {
    struct tm parts = {0};
    if (!strptime((const char *)text, (const char *)format, &parts)) return 0;
    *seconds = timegm(&parts);
    return 1;
}

int skein_format_general(char *text, size_t capacity, double value) { return snprintf(text, capacity, "%.12g", value); }

double skein_log(double x) { return log(x); }
double skein_log2(double x) { return log2(x); }
double skein_exp(double x) { return exp(x); }
double skein_pow(double x, double y) { return pow(x, y); }
double skein_tanh(double x) { return tanh(x); }
double skein_sin(double x) { return sin(x); }
double skein_cos(double x) { return cos(x); }
double skein_asin(double x) { return asin(x); }
