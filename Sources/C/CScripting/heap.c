// An interpreter's memory. Small blocks are cut from extents of 32 KiB and recycled through segregated free lists; they
// need no header, because Lua passes the size of a block when it frees it. A large block is an extent of its own.
//
// Freeing millions of Lua objects one by one would stall the loop, and needs a consistent Lua state. Freeing the
// extents needs neither. Small blocks never go back to the system before that, so the owner replaces an interpreter
// that has grown.

#include "interpreter.h"

#include <stdlib.h>

struct extent {
    struct extent *next, *previous;
    _Alignas(granule_bytes) char bytes[];
};

static const size_t shared_extent_bytes = 32 << 10;
/// A buffer keeps at most this much between uses.
static const size_t kept_bytes = 64 << 10;

static const char out_of_memory[] = "ERR Error running script, not enough memory";

static int is_small(size_t size) {
#if SKEIN_ASAN
    // The sanitizer checks only the bounds and lifetimes of what malloc returns.
    (void)size;
    return 0;
#else
    return size <= small_bytes_max;
#endif
}

static size_t granules(size_t size) { return (size + granule_bytes - 1) / granule_bytes; }

static int may_grow(const skein_lua *lua, size_t count) {
    const skein_memory *memory = lua->memory;
    if (count > memory->each_max || lua->heap.bytes + count > memory->each_max) return 0;
    if (lua->run.own_bytes_max) return lua->heap.bytes + count <= lua->run.own_bytes_max;
    return lua->heap.bytes + count <= memory->guaranteed || memory->used + count <= memory->total_max;
}

/// Allocates, resizes or frees an extent, like `heap_resize`.
static void *resize_extent(skein_lua *lua, void *block, size_t old_size, size_t new_size) {
    struct heap *heap = &lua->heap;
    struct extent *extent = block ? (struct extent *)block - 1 : 0;
    struct extent *next = extent ? extent->next : heap->extents, *previous = extent ? extent->previous : 0;
    lua->is_preemptible = 0;
    if (new_size > old_size && !may_grow(lua, new_size - old_size)) abort_run(lua, out_of_memory);
    if (new_size == 0) {
        free(extent);
        extent = 0;
    } else {
        extent = realloc(extent, sizeof *extent + new_size);
        if (!extent) abort_run(lua, out_of_memory);
        *extent = (struct extent){next, previous};
    }
    *(previous ? &previous->next : &heap->extents) = extent ? extent : next;
    if (next) next->previous = extent ? extent : previous;
    heap->bytes += new_size - old_size;
    lua->memory->used += new_size - old_size;
    // Lua collects when its heap has doubled, and not when memory runs out. Near the limit it must collect sooner.
    // (This only stores a number in the state.)
    if (lua->root) lua_gc(lua->root, LUA_GCSETPAUSE, heap->bytes > lua->memory->each_max / 8 ? 125 : 200);
    __asm__ volatile("" ::: "memory");
    lua->is_preemptible = 1;
    // The timer may have fired meanwhile.
    charge(lua, 0);
    return extent ? extent->bytes : 0;
}

static void *allocate(skein_lua *lua, size_t size) {
    if (!is_small(size)) return resize_extent(lua, 0, 0, size);
    struct heap *heap = &lua->heap;
    void **list = &heap->free_blocks[granules(size)], *block = *list;
    if (block) {
        *list = *(void **)block;
        return block;
    }
    size = granules(size) * granule_bytes;
    if (size > (size_t)(heap->end - heap->next)) {
        heap->next = resize_extent(lua, 0, 0, shared_extent_bytes);
        heap->end = heap->next + shared_extent_bytes;
        heap->small_bytes += shared_extent_bytes;
    }
    heap->next += size;
    return heap->next - size;
}

static void release(skein_lua *lua, void *block, size_t size) {
    if (!is_small(size)) {
        resize_extent(lua, block, size, 0);
        return;
    }
    void **list = &lua->heap.free_blocks[granules(size)];
    *(void **)block = *list;
    *list = block;
}

void *heap_resize(void *lua, void *block, size_t old_size, size_t new_size) {
    if (!block) return new_size ? allocate(lua, new_size) : 0;
    if (!is_small(old_size) && !is_small(new_size)) return resize_extent(lua, block, old_size, new_size);
    if (granules(old_size) == granules(new_size)) return block;
    void *moved = 0;
    if (new_size) moved = memcpy(allocate(lua, new_size), block, old_size < new_size ? old_size : new_size);
    release(lua, block, old_size);
    return moved;
}

void heap_free_all(skein_lua *lua) {
    for (struct extent *extent = lua->heap.extents, *next; extent; extent = next) {
        next = extent->next;
        free(extent);
    }
    lua->memory->used -= lua->heap.bytes;
}

void buffer_grow(skein_lua *lua, struct buffer *buffer, size_t count) {
    if (count > lua->memory->each_max) abort_run(lua, out_of_memory);
    size_t capacity = buffer->count + count + 256, gradual = buffer->capacity + buffer->capacity / 2;
    if (capacity < gradual) capacity = gradual;
    buffer->bytes = heap_resize(lua, buffer->bytes, buffer->capacity, capacity);
    buffer->capacity = capacity;
}

void buffer_clear(skein_lua *lua, struct buffer *buffer) {
    buffer->count = 0;
    if (buffer->capacity <= kept_bytes) return;
    heap_resize(lua, buffer->bytes, buffer->capacity, 0);
    *buffer = (struct buffer){0};
}

void scratch_push(lua_State *state) {
    skein_lua *lua = owner(state);
    lua_pushlstring(state, lua->scratch.count ? lua->scratch.bytes : "", lua->scratch.count);
    buffer_clear(lua, &lua->scratch);
}
