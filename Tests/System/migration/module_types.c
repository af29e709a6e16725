// A Redis module that only holds values of RedisJSON and RedisBloom, so that a real server saves, loads and replicates them.
// Its JSON.SET stores any text as the root, and its JSON.GET returns that text.
#include <stdint.h>
#include <stdlib.h>

#define FUNCTIONS(F) \
    F(void, SetModuleAttribs, void *, const char *, int, int) F(void *, CreateDataType, void *, const char *, int, void *) \
    F(int, CreateCommand, void *, const char *, void *, const char *, int, int, int) \
    F(uint64_t, LoadUnsigned, void *) F(double, LoadDouble, void *) F(void *, LoadString, void *) \
    F(void, SaveUnsigned, void *, uint64_t) F(void, SaveDouble, void *, double) F(void, SaveString, void *, void *) \
    F(void *, OpenKey, void *, void *, int) F(void, CloseKey, void *) F(int, ModuleTypeSetValue, void *, void *, void *) \
    F(void, RetainString, void *, void *) F(int, ReplicateVerbatim, void *) F(int, ReplyWithSimpleString, void *, const char *) \
    F(void *, ModuleTypeGetValue, void *) F(int, ReplyWithString, void *, void *)
#define DECLARE(result, name, ...) static result (*name)(__VA_ARGS__);
#define LOOK_UP(result, name, ...) if (look_up("RedisModule_" #name, &name)) return 1;
FUNCTIONS(DECLARE)

enum { FIELDS_MAX = 256, READ = 1, WRITE = 2 };
typedef struct { char kind; uint64_t count; double number; void *string; } Field;
static void *document_type;

static Field *load_fields(void *file, Field *field, const char *kinds) {
    for (; (field->kind = *kinds++); field++) {
        if (field->kind == 'u') field->count = LoadUnsigned(file);
        if (field->kind == 'd') field->number = LoadDouble(file);
        if (field->kind == 's') field->string = LoadString(file);
    }
    return field;
}

static void *load_filter(void *file, int version) {
    Field *fields = calloc(FIELDS_MAX, sizeof(Field)), *next = load_fields(file, fields, "uuuu");
    for (uint64_t layer = 0; layer < fields[1].count; layer++) next = load_fields(file, next, "ududuusu");
    return version == 4 ? fields : NULL;
}

static void save_filter(void *file, Field *field) {
    for (; field->kind; field++) {
        if (field->kind == 'u') SaveUnsigned(file, field->count);
        if (field->kind == 'd') SaveDouble(file, field->number);
        if (field->kind == 's') SaveString(file, field->string);
    }
}

static void *load_document(void *file, int version) { return version == 3 ? LoadString(file) : NULL; }

static int set_document(void *context, void **words, int count) {
    void *key = OpenKey(context, words[1], WRITE);
    RetainString(context, words[count - 1]);
    ModuleTypeSetValue(key, document_type, words[count - 1]);
    CloseKey(key);
    ReplicateVerbatim(context);
    return ReplyWithSimpleString(context, "OK");
}

static int get_document(void *context, void **words, int count) {
    void *key = OpenKey(context, words[1], READ), *text = ModuleTypeGetValue(key);
    CloseKey(key);
    return ReplyWithString(context, text);
}

// The server lives for one test.
static void leak(void *value) {}

int RedisModule_OnLoad(void **context) {
    int (*look_up)(const char *, void *) = context[0];
    FUNCTIONS(LOOK_UP)
    struct { uint64_t version; void *load, *save, *rewrite, *measure, *digest, *free; }
        documents = {1, load_document, SaveString, .free = leak}, filters = {1, load_filter, save_filter, .free = leak};
    SetModuleAttribs(context, "types", 1, 1);
    document_type = CreateDataType(context, "ReJSON-RL", 3, &documents);
    CreateDataType(context, "MBbloom--", 4, &filters);
    CreateCommand(context, "json.get", get_document, "readonly", 1, 1, 1);
    return CreateCommand(context, "json.set", set_document, "write", 1, 1, 1);
}
