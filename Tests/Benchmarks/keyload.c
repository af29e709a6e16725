// A closed-loop load of GETs and SETs. redis-benchmark has neither skewed nor sequential keys, and cannot follow a write with
// WAIT. Python would be the bottleneck.
//
//   keyload PORT CLIENTS SECONDS zipf|uniform|scan FIRST COUNT READ_PERCENT VALUE_BYTES PIPELINE set|script|wait [FIRST_SLOT LAST_SLOT]
//
// Keys are big:NUMBER, and must exist. A scan ends after its last key. A client sends PIPELINE reads or writes at once. A write is a
// SET, or a script that also returns the old value. With `wait`, each pipeline of SETs then waits for one replica. With slots,
// only the keys in those hash slots are used.
// Prints the requests, the seconds, and p50 and p99 of a pipeline in microseconds.
#include <arpa/inet.h>
#include <math.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

enum { MICROSECONDS_MAX = 10000000, PIPELINE_BYTES_MAX = 400000, OVERHEAD_BYTES = 200, NOISE_BYTES = 1 << 24 };

// An expected reply: how it begins, and its whole length.
struct reply {
    char start[16];
    long bytes;
};

struct client {
    int socket;
    double sent_at;
    const struct reply *expected;
    int is_waiting_for_replica;
    // The complete replies to the pipeline in flight, and the received bytes of the next one.
    long replies, offset;
};

static const char script[] = "local old = redis.call('get', KEYS[1]) redis.call('set', KEYS[1], ARGV[1]) return old";
static struct reply ok = {"+OK\r\n", 5}, replicated = {":", 4}, value;
static const char *order;
static char write_start[OVERHEAD_BYTES] = "*3\r\n$3\r\nSET\r\n";
static int has_script, has_wait;
static long first, count, read_percent, value_bytes, pipeline, scanned, first_slot, last_slot = 16383;
static double *cumulative;
static char *noise;
static long histogram[MICROSECONDS_MAX + 1];

static void fail(const char *what) {
    fprintf(stderr, "keyload: %.200s\n", what);
    exit(1);
}

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static long next_key(void) {
    if (order[0] == 's') return scanned++;
    if (order[0] == 'u') return lrand48() % count;
    double point = drand48() * cumulative[count - 1];
    long low = 0, high = count - 1;
    while (low < high) {
        long middle = (low + high) / 2;
        if (cumulative[middle] < point) low = middle + 1; else high = middle;
    }
    // Scatter the ranks, or an engine that sorts its keys would have all popular ones in a few blocks.
    return low * 2654435761 % count;
}

// CRC-16/XMODEM, as in the specification of Redis Cluster.
static long slot_of(long number) {
    char name[32];
    unsigned short crc = 0;
    for (int at = 0, length = sprintf(name, "big:%012ld", number); at < length; at++) {
        crc ^= name[at] << 8;
        for (int bit = 0; bit < 8; bit++) crc = crc & 0x8000 ? crc << 1 ^ 0x1021 : crc << 1;
    }
    return crc % 16384;
}

static long next_own_key(void) {
    for (;;) {
        long number = first + next_key();
        if (last_slot - first_slot == 16383) return number;
        long slot = slot_of(number);
        if (first_slot <= slot && slot <= last_slot) return number;
    }
}

static void send_request(struct client *client) {
    static char request[PIPELINE_BYTES_MAX + OVERHEAD_BYTES];
    int is_read = lrand48() % 100 < read_percent;
    long length = 0;
    for (long number = 0; number < pipeline; number++) {
        length += sprintf(request + length, "%s$16\r\nbig:%012ld\r\n", is_read ? "*2\r\n$3\r\nGET\r\n" : write_start, next_own_key());
        if (is_read) continue;
        length += sprintf(request + length, "%s", value.start);
        memcpy(request + length, noise + lrand48() % (NOISE_BYTES - value_bytes), value_bytes);
        length += value_bytes + sprintf(request + length + value_bytes, "\r\n");
    }
    client->is_waiting_for_replica = has_wait && !is_read;
    if (client->is_waiting_for_replica) length += sprintf(request + length, "*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$1\r\n0\r\n");
    client->expected = is_read || has_script ? &value : &ok, client->replies = 0, client->sent_at = now();
    if (write(client->socket, request, length) != length) fail("a request was not sent");
}

static long smaller(long one, long other) { return one < other ? one : other; }

// Returns whether all replies are complete.
static int receive(struct client *client) {
    static char received[PIPELINE_BYTES_MAX + 1];
    long length = read(client->socket, received, sizeof received - 1);
    if (length <= 0) fail("the connection was closed");
    received[length] = 0;
    for (long at = 0, taken; at < length; at += taken) {
        const struct reply *reply = client->replies < pipeline ? client->expected : &replicated;
        taken = smaller(length - at, reply->bytes - client->offset);
        long known = smaller(taken, (long)strlen(reply->start) - client->offset);
        if (known > 0 && memcmp(received + at, reply->start + client->offset, known)) fail(received + at);
        client->offset += taken;
        if (client->offset == reply->bytes) client->offset = 0, client->replies++;
    }
    return client->replies == pipeline + client->is_waiting_for_replica;
}

static long percentile(long total, double share) {
    long microseconds = 0;
    for (long seen = histogram[0]; seen < total * share; seen += histogram[++microseconds]) {}
    return microseconds;
}

int main(int argc, char **argv) {
    if (argc != 11 && argc != 13) fail("wrong arguments");
    if (argc == 13) first_slot = atol(argv[11]), last_slot = atol(argv[12]);
    long clients = atol(argv[2]), done = 0;
    order = argv[4], first = atol(argv[5]), count = atol(argv[6]), read_percent = atol(argv[7]), value_bytes = atol(argv[8]);
    pipeline = atol(argv[9]), has_script = !strcmp(argv[10], "script"), has_wait = !strcmp(argv[10], "wait");
    if (pipeline < 1 || pipeline * (value_bytes + OVERHEAD_BYTES) > PIPELINE_BYTES_MAX || count < clients) fail("wrong sizes");
    value.bytes = sprintf(value.start, "$%ld\r\n", value_bytes) + value_bytes + 2;
    if (has_script) sprintf(write_start, "*5\r\n$4\r\nEVAL\r\n$%zu\r\n%s\r\n$1\r\n1\r\n", strlen(script), script);
    srand48(getpid());
    noise = malloc(NOISE_BYTES);
    for (long at = 0; read_percent < 100 && at < NOISE_BYTES; at++) noise[at] = (char)(lrand48() >> 8);
    cumulative = calloc(count, sizeof *cumulative);
    for (long rank = 0; order[0] == 'z' && rank < count; rank++) {
        cumulative[rank] = (rank ? cumulative[rank - 1] : 0) + pow(rank + 1, -0.99);
    }
    int poll = epoll_create1(0), yes = 1;
    struct sockaddr_in address = {AF_INET, htons(atoi(argv[1])), {htonl(INADDR_LOOPBACK)}, {0}};
    double begun = now(), end = begun + atof(argv[3]);
    for (long number = 0; number < clients; number++) {
        struct client *client = calloc(1, sizeof *client);
        client->socket = socket(AF_INET, SOCK_STREAM, 0);
        if (connect(client->socket, (struct sockaddr *)&address, sizeof address)) fail("no connection");
        setsockopt(client->socket, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
        epoll_ctl(poll, EPOLL_CTL_ADD, client->socket, &(struct epoll_event){EPOLLIN, {.ptr = client}});
        send_request(client);
    }
    while (clients > 0) {
        struct epoll_event events[64];
        int ready = epoll_wait(poll, events, 64, 60000);
        if (ready == 0) fail("no reply for a minute");
        for (int at = 0; at < ready; at++) {
            struct client *client = events[at].data.ptr;
            if (!receive(client)) continue;
            double time = now();
            histogram[(long)fmin((time - client->sent_at) * 1e6, MICROSECONDS_MAX)]++, done++;
            if (time < end && scanned < count) send_request(client); else clients--;
        }
    }
    printf("%ld %f %ld %ld\n", done * pipeline, now() - begun, percentile(done, 0.5), percentile(done, 0.99));
}
