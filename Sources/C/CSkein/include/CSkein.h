// The few lines that Swift cannot say.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// CRC-32C (Castagnoli) of `count` bytes, continued from `crc` (0 to begin). Uses the SSE 4.2
/// instruction where the CPU has it.
uint32_t skein_crc32c(uint32_t crc, const void *bytes, size_t count);

/// XXH3 with 64 bits and without a seed.
uint64_t skein_xxh3(const void *bytes, size_t count);

/// XXH3 with 128 bits and without a seed. Returns the low half, and stores the high half in `high`.
uint64_t skein_xxh3_128(const void *bytes, size_t count, uint64_t *high);

/// SHA-1, as five words, first to last.
void skein_sha1(const void *bytes, size_t count, uint32_t digest[5]);

/// `snprintf` of one number with a precision, as `%.*f` and `%.*Lf`. No program here sets a locale, so the
/// text is the same on every node. Each returns the length of the whole text.
int skein_format_fixed(char *text, size_t capacity, int precision, double value);
#ifdef __x86_64__
int skein_format_long_fixed(char *text, size_t capacity, int precision, long double value);
#else
int skein_format_long_fixed(char *text, size_t capacity, int precision, double value);
#endif

/// Whether the CPU reports a hypervisor, or has no way to report one.
int skein_may_be_virtual_machine(void);

/// Tells the CPU to load the cache line of an address, without waiting for it.
static inline void skein_prefetch(const void *address) { __builtin_prefetch(address); }

/// Keeps the time of one `free` bounded: glibc joins its fast bins within a single call otherwise
/// (50 ms at once with 300,000 dropped keys, against 0.75 ms).
void skein_bound_free(void);

/// Gives each block of 256 KiB or more its own mapping, which `free` returns to the system. By default, glibc raises that
/// threshold to as much as 32 MiB, and then keeps up to 64 MiB of free memory for each thread.
void skein_map_large_blocks(void);

/// Under an address limit (`ulimit -v`), makes all threads share one heap. Otherwise glibc reserves 64 MiB
/// of addresses at each thread's first allocation, whenever that comes. Call it before any thread starts.
void skein_spare_addresses(void);

/// Gives free memory back to the system, also what lies between blocks in use. Takes about half a
/// millisecond for each megabyte of small blocks.
void skein_release_memory(void);

/// Requests transparent huge pages for the main thread's heap, once that has grown by 256 MiB, or ends the request. Call it in
/// every turn of the loop, because the request covers only the present heap. It does nothing under an address limit.
void skein_use_huge_pages(int is_wanted);

/// Makes the calling thread yield to others: to `nice` where CPUs are scarce, to the end of the
/// queue where the disk's scheduler knows priorities.
void skein_yield_to_others(int nice);

/// Lets the system begin to write a range of a file to the disk, without waiting for it. Not a sync:
/// neither metadata nor the disk's own cache are flushed. 0, or an errno.
int skein_start_writeback(int descriptor, int64_t offset, int64_t count);

/// Waits until that range is written. 0, or an errno.
int skein_await_writeback(int descriptor, int64_t offset, int64_t count);

/// Allocates the first `count` bytes of a file, without writing to them and without the emulation that
/// would. 0, or an errno: EOPNOTSUPP where the file system cannot.
int skein_allocate(int descriptor, int64_t count);

/// The process's arguments, as `main` gets them, the program's name first. Swift's own CommandLine looks for
/// them in memory, behind the environment: it finds nothing once a preloaded library has moved that.
int skein_argument_count(void);
const char *skein_argument(int index);

/// Makes a fatal signal or a trap write one line to the log, with what this thread was applying. Call it on the loop's
/// thread. `logfile` is a path, or empty for standard output.
void skein_report_crashes(const char *logfile);

/// What the calling thread is applying; `index` is 0 between entries. `position` counts an entry's commands from 1.
void skein_note_entry(uint32_t group, uint64_t index);
void skein_note_position(uint64_t position);
/// `name` must be a string literal.
void skein_note_command(const uint8_t *name);
/// Why the process is about to trap. The text is copied.
void skein_note_failure(const char *reason);

/// Set, and read and clear, the flag of `CommandProgress`.
void skein_note_progress(void);
bool skein_take_progress(void);
