// Runs corpus.txt under AddressSanitizer: each script as it is, and then with one allocation after another failing.
// sanitized.py builds it with `--wrap=realloc`. The system's Lua is not instrumented, but its blocks come from the
// sanitizer's malloc, and its calls of memcpy and the like are checked.

#include "CScripting.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/// A script is killed after this many slices.
static const int slices_max = 100;
static const int failures_per_script = 24;

static long allocations, failing_allocation;

void *__real_realloc(void *block, size_t size);
void *__wrap_realloc(void *block, size_t size) {
    return ++allocations == failing_allocation ? 0 : __real_realloc(block, size);
}

static skein_memory memory = {.each_max = 128 << 20, .total_max = 128 << 20};
static const char *script_name;
static long calls;

static void require(int condition, const char *text) {
    if (condition) return;
    printf("FAILED: %s, with allocation %ld failing: %s\n", script_name, failing_allocation, text);
    exit(1);
}

static skein_text text_of(const char *text) { return (skein_text){(const uint8_t *)text, strlen(text)}; }

/// Every 50th call has to wait, as for a key in another group.
static skein_call_result on_call(
    void *context, const skein_text *arguments, int count, int version, skein_text *reply, int64_t *cost) {
    (void)context, (void)arguments, (void)count, (void)version;
    *reply = text_of("*3\r\n+OK\r\n$1\r\nx\r\n%1\r\n:1\r\n,1.5\r\n");
    *cost = 50;
    return ++calls % 50 ? SKEIN_REPLY : SKEIN_WAIT;
}

static int on_question(void *context, const skein_text *arguments, int count) {
    return (void)context, (void)arguments, count > 0;
}

static size_t on_number(double value, char *text) { return (size_t)snprintf(text, 32, "%.17g", value); }
static uint64_t on_seed(void *context) { return (void)context, 1; }
static void on_log(void *context, int level, skein_text message) { (void)context, (void)level, (void)message; }

static skein_progress run(skein_lua *lua, skein_task task, const char *code, int32_t handle) {
    skein_lua_start(lua, (skein_run){.task = task, .code = text_of(code), .handle = handle, .name = text_of("name"),
                                     .version = 3, .output_bytes_max = 1 << 20});
    skein_progress progress = SKEIN_PAUSED;
    for (int slice = 0; slice < slices_max && progress == SKEIN_PAUSED; slice++) {
        progress = skein_lua_resume(lua, &(int64_t){300000});
    }
    return progress;
}

static skein_progress evaluate(skein_lua *lua, const char *code) {
    skein_progress progress = run(lua, SKEIN_COMPILE, code, 0);
    require(progress != SKEIN_FAILED, "it does not compile");
    if (progress == SKEIN_SUCCEEDED) progress = run(lua, SKEIN_CALL, "", skein_lua_handle(lua));
    return progress;
}

static skein_progress call_as_function(skein_lua *lua, const char *code) {
    char *library = malloc(strlen(code) + 100);
    sprintf(library, "redis.register_function('f', function() %s\nend)", code);
    skein_progress progress = run(lua, SKEIN_COMPILE, library, 0);
    free(library);
    if (progress == SKEIN_SUCCEEDED) progress = run(lua, SKEIN_LOAD_LIBRARY, "", skein_lua_handle(lua));
    require(progress != SKEIN_FAILED, "it does not load");
    if (progress != SKEIN_SUCCEEDED) return progress;
    int32_t handle;
    memcpy(&handle, skein_lua_output(lua).bytes + 8 + strlen("f") + 8, sizeof handle);
    return run(lua, SKEIN_CALL, "", handle);
}

/// Runs a script in a new interpreter, and returns the number of allocations.
static long try_script(const char *code, skein_purpose purpose, long failing) {
    allocations = calls = 0;
    failing_allocation = failing;
    skein_host host = {on_call, on_question, on_seed, on_log, on_number};
    skein_lua *lua = skein_lua_create(purpose, &memory, host, &calls);
    require(lua != 0, "no interpreter");
    skein_progress progress = purpose == SKEIN_SCRIPTS ? evaluate(lua, code) : call_as_function(lua, code);
    long count = allocations;
    if (failing > 0 && count >= failing) require(progress == SKEIN_ABORTED, "it was not aborted");
    failing_allocation = 0;
    if (progress == SKEIN_SUCCEEDED || progress == SKEIN_FAILED || (progress == SKEIN_PAUSED && skein_lua_cancel(lua))) {
        const char *check = "collectgarbage() return #cjson.encode({('a'):rep(3)})";
        require(evaluate(lua, check) == SKEIN_SUCCEEDED, "the next script does not run");
        require(memcmp(skein_lua_output(lua).bytes, ":7\r\n", 4) == 0, "the next script has a wrong result");
    }
    skein_lua_free(lua);
    require(memory.used == 0, "memory is still counted");
    return count;
}

/// Uses each library, and every kind of reply.
static const char ordinary_script[] =
    "local t = cjson.decode('{\"a\":[1,\"\\\\u00e9\",null]}') "
    "local u = cmsgpack.unpack(cmsgpack.pack({1, {b = 2.5}}, 'x')) "
    "local f = load(coroutine.wrap(function() coroutine.yield('return 1') end)) "
    "redis.log(0, 'a', 1) pcall(error, {err = 'E e'}) cjson.new().encode(t) "
    "return {cjson.encode(t), struct.unpack('sI2', struct.pack('sI2', 'abc', 7)), bit.tohex(f()), redis.call('x', 1.5), "
    "    {double = 1}, {map = u}, redis.error_reply('E e'), (('ab'):rep(5000):gsub('a', 'cc'))}";

int main(int count, char **arguments) {
    static char corpus[1 << 20];
    FILE *file = count == 2 ? fopen(arguments[1], "r") : 0;
    script_name = "the corpus";
    require(file && fread(corpus, 1, sizeof corpus - 1, file) > 0, "it cannot be read");
    fclose(file);
    require(skein_lua_check_runtime(), "Lua is not built as expected");
    require(skein_preemption_start() == 0, "there is no timer");

    script_name = "an ordinary script";
    long injected = 0, scripts = 0, first = try_script("", SKEIN_SCRIPTS, 0);
    for (skein_purpose purpose = SKEIN_SCRIPTS; purpose <= SKEIN_FUNCTIONS; purpose++) {
        long total = try_script(ordinary_script, purpose, 0);
        for (long failing = 1; failing <= total; failing++, injected++) try_script(ordinary_script, purpose, failing);
    }
    for (char *next = strstr(corpus, "\n=== "); next; scripts++) {
        script_name = next + 5;
        char *code = strchr(script_name, '\n');
        *code++ = 0;
        if ((next = strstr(code, "\n=== "))) *next = 0;
        try_script(code, SKEIN_FUNCTIONS, 0);
        long total = try_script(code, SKEIN_SCRIPTS, 0);
        // Closer together at the beginning, where the allocations differ most from each other.
        long step = 1, failing = first;
        for (int i = 0; i < failures_per_script && failing <= total; i++, injected++) {
            try_script(code, SKEIN_SCRIPTS, failing);
            failing += step;
            step += (step + 1) / 2;
        }
    }
    require(scripts > 0, "it is empty");
    printf("measured: %ld hostile scripts and %ld allocation failures under AddressSanitizer\n", scripts, injected);
    return 0;
}
