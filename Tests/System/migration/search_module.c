// A Redis module that only describes search indexes. FT._LIST and FT.INFO run the Lua script that FT.DESCRIBE has stored, and
// the commands that change indexes do nothing but reach the replicas. Its RDB files name the alias `saved`.
#include <stddef.h>

#define FUNCTIONS(F) \
    F(void, SetModuleAttribs, void *, const char *, int, int) F(int, CreateCommand, void *, const char *, void *, const char *, int, int, int) \
    F(void, RetainString, void *, void *) F(int, ReplicateVerbatim, void *) F(int, ReplyWithSimpleString, void *, const char *) \
    F(void *, Call, void *, const char *, const char *, ...) F(int, ReplyWithCallReply, void *, void *) \
    F(void *, CreateDataType, void *, const char *, int, void *) F(void, SaveStringBuffer, void *, const char *, size_t)
#define DECLARE(result, name, ...) static result (*name)(__VA_ARGS__);
#define LOOK_UP(result, name, ...) if (look_up("RedisModule_" #name, &name)) return 1;
FUNCTIONS(DECLARE)

static void *script;

static int describe(void *context, void **words, int count) {
    RetainString(context, script = words[1]);
    return ReplyWithSimpleString(context, "OK");
}

static int report(void *context, void **words, int count) {
    return ReplyWithCallReply(context, Call(context, "EVAL_RO", "scv", script, "0", words + 1, (size_t)count - 1));
}

static int change(void *context, void **words, int count) {
    ReplicateVerbatim(context);
    return ReplyWithSimpleString(context, "OK");
}

static int has_synonyms;

static int add_synonyms(void *context, void **words, int count) {
    has_synonyms = 1;
    return change(context, words, count);
}

static int list_synonyms(void *context, void **words, int count) {
    return ReplyWithCallReply(context, Call(context, "EVAL_RO", "cc", has_synonyms ? "return {'car', {'group'}}" : "return {}", "0"));
}

static void save(void *file, int when) { SaveStringBuffer(file, "saved", sizeof "saved"); }

int RedisModule_OnLoad(void **context) {
    int (*look_up)(const char *, void *) = context[0];
    FUNCTIONS(LOOK_UP)
    SetModuleAttribs(context, "search", 1, 1);
    struct { size_t version; void *of_values[6], *load, *save; int when; } type = {2, .save = save, .when = 1};
    CreateDataType(context, "ft_index0", 24, &type);
    const char *changes[] = {"ft.create", "ft._createifnx", "ft._dropindexifx", "ft._aliasaddifnx", "ft.aliasupdate"};
    for (int at = 0; at < 5; at++) CreateCommand(context, changes[at], change, "write", 0, 0, 0);
    CreateCommand(context, "ft._list", report, "readonly", 0, 0, 0);
    CreateCommand(context, "ft.info", report, "readonly", 0, 0, 0);
    CreateCommand(context, "ft.synupdate", add_synonyms, "write", 0, 0, 0);
    CreateCommand(context, "ft.syndump", list_synonyms, "readonly", 0, 0, 0);
    return CreateCommand(context, "ft.describe", describe, "readonly", 0, 0, 0);
}
