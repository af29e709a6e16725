// RocksDB is loaded at run time, and not linked. Its header gives the type of each function.
#pragma once
#include <dlfcn.h>
#include <rocksdb/c.h>

#define SKEIN_ROCKSDB_FUNCTIONS(F) \
    F(open) F(close) F(free) F(write) F(get_pinned) F(compact_range) F(property_value) \
    F(pinnableslice_value) F(pinnableslice_destroy) \
    F(writebatch_create) F(writebatch_destroy) F(writebatch_put) F(writebatch_delete) \
    F(readoptions_create) F(readoptions_destroy) \
    F(writeoptions_create) F(writeoptions_destroy) F(writeoptions_disable_WAL) \
    F(cache_create_lru) F(cache_destroy) \
    F(block_based_options_create) F(block_based_options_destroy) \
    F(block_based_options_set_block_cache) F(block_based_options_set_cache_index_and_filter_blocks) \
    F(block_based_options_set_pin_top_level_index_and_filter) F(block_based_options_set_index_type) \
    F(options_create) F(options_destroy) F(options_set_block_based_table_factory) \
    F(options_set_create_if_missing) F(options_set_write_buffer_size) F(options_set_max_write_buffer_number) \
    F(options_set_level_compaction_dynamic_level_bytes) F(options_set_max_open_files) \
    F(options_set_max_bytes_for_level_base) F(options_set_target_file_size_base) \
    F(options_set_max_compaction_bytes) F(options_set_level0_file_num_compaction_trigger) \
    F(options_set_compression) F(options_set_bytes_per_sync) F(options_set_info_log_level)

/// The functions that Skein calls, named without `rocksdb_`.
typedef struct {
#define SKEIN_DECLARE(name) __typeof__(rocksdb_##name) *name;
    SKEIN_ROCKSDB_FUNCTIONS(SKEIN_DECLARE)
} skein_rocksdb;

/// Looks them up in a library from `dlopen`. Returns the first symbol that is missing, or null.
static inline const char *skein_rocksdb_resolve(skein_rocksdb *api, void *library) {
#define SKEIN_RESOLVE(name) \
    if (!(api->name = dlsym(library, "rocksdb_" #name))) return "rocksdb_" #name;
    SKEIN_ROCKSDB_FUNCTIONS(SKEIN_RESOLVE)
    return 0;
}
