// CRC-32C (Castagnoli), as specified in RFC 3720, section 12.1.

#include "CSkein.h"

#include <string.h>

// The table form serves CPUs without the instruction.
static uint32_t table_entry(uint32_t index) {
    uint32_t crc = index;
    for (int bit = 0; bit < 8; bit++) {
        crc = (crc >> 1) ^ (0x82F63B78u & (0u - (crc & 1u)));
    }
    return crc;
}

static uint32_t crc32c_portable(uint32_t crc, const uint8_t *bytes, size_t count) {
    while (count--) {
        crc = (crc >> 8) ^ table_entry((crc ^ *bytes++) & 0xFFu);
    }
    return crc;
}

#if defined(__x86_64__)
#include <nmmintrin.h>

// The instruction has a latency of three cycles, so three lanes take as long as one. A CRC is linear: the lanes'
// results combine by advancing each over as many zero bytes as follow its lane.
enum { lane_bytes = 512 };

// By the position and the value of a nibble: what it turns into after `lane_bytes` zeros.
static uint32_t lane_shift[8][16];

__attribute__((constructor)) static void make_lane_shift(void) {
    static const uint8_t zeros[lane_bytes];
    for (int bit = 0; bit < 32; bit++) {
        uint32_t shifted = crc32c_portable(1u << bit, zeros, lane_bytes);
        for (int nibble = 0; nibble < 16; nibble++) {
            if (nibble >> (bit % 4) & 1) lane_shift[bit / 4][nibble] ^= shifted;
        }
    }
}

static inline uint32_t skip_lane(uint64_t crc) {
    uint32_t shifted = 0;
    for (int at = 0; at < 8; at++) shifted ^= lane_shift[at][crc >> (4 * at) & 15];
    return shifted;
}

static inline uint64_t word_at(const uint8_t *bytes) {
    uint64_t word;
    memcpy(&word, bytes, 8);
    return word;
}

__attribute__((target("sse4.2"))) static uint32_t crc32c_hardware(
    uint32_t crc, const uint8_t *bytes, size_t count) {
    uint64_t wide = crc;
    while (count >= 3 * lane_bytes) {
        uint64_t second = 0, third = 0;
        for (size_t at = 0; at < lane_bytes; at += 8) {
            wide = _mm_crc32_u64(wide, word_at(bytes + at));
            second = _mm_crc32_u64(second, word_at(bytes + lane_bytes + at));
            third = _mm_crc32_u64(third, word_at(bytes + 2 * lane_bytes + at));
        }
        wide = skip_lane(skip_lane(wide) ^ second) ^ third;
        bytes += 3 * lane_bytes;
        count -= 3 * lane_bytes;
    }
    while (count >= 8) {
        wide = _mm_crc32_u64(wide, word_at(bytes));
        bytes += 8;
        count -= 8;
    }
    uint32_t narrow = (uint32_t)wide;
    while (count--) {
        narrow = _mm_crc32_u8(narrow, *bytes++);
    }
    return narrow;
}

uint32_t skein_crc32c(uint32_t crc, const void *bytes, size_t count) {
    crc = ~crc;
    crc = __builtin_cpu_supports("sse4.2") ? crc32c_hardware(crc, bytes, count)
                                           : crc32c_portable(crc, bytes, count);
    return ~crc;
}
#elif defined(__aarch64__) && defined(__ARM_FEATURE_CRC32)
#include <arm_acle.h>

uint32_t skein_crc32c(uint32_t crc, const void *bytes, size_t count) {
    const uint8_t *cursor = bytes;
    crc = ~crc;
    while (count >= 8) {
        uint64_t word;
        memcpy(&word, cursor, 8);
        crc = __crc32cd(crc, word);
        cursor += 8;
        count -= 8;
    }
    while (count--) {
        crc = __crc32cb(crc, *cursor++);
    }
    return ~crc;
}
#else
uint32_t skein_crc32c(uint32_t crc, const void *bytes, size_t count) {
    return ~crc32c_portable(~crc, bytes, count);
}
#endif
