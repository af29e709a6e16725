// A closed-loop load of GETs and SETs for `scripts/bench --tiering`. redis-benchmark has neither skewed nor sequential keys,
// and Python would be the bottleneck.
//
//   keyload PORT CLIENTS SECONDS zipf|uniform|scan FIRST COUNT READ_PERCENT VALUE_BYTES
//
// Keys are big:NUMBER. A scan ends after its last key. Prints the requests, the seconds, and p50 and p99 in microseconds.
#include <arpa/inet.h>
#include <math.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

enum { MICROSECONDS_MAX = 1000000, VALUE_BYTES_MAX = 60000, NOISE_BYTES = 1 << 24 };

struct client {
    int socket;
    double sent_at;
    // Bytes of the reply that are still to come; 0 before its first line.
    long missing;
};

static const char *order;
static long first, count, read_percent, value_bytes, scanned;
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

static void send_request(struct client *client) {
    static char request[VALUE_BYTES_MAX + 100];
    long key = first + next_key(), length;
    if (lrand48() % 100 < read_percent) {
        length = sprintf(request, "*2\r\n$3\r\nGET\r\n$16\r\nbig:%012ld\r\n", key);
    } else {
        length = sprintf(request, "*3\r\n$3\r\nSET\r\n$16\r\nbig:%012ld\r\n$%ld\r\n", key, value_bytes);
        memcpy(request + length, noise + lrand48() % (NOISE_BYTES - value_bytes), value_bytes);
        length += value_bytes + sprintf(request + length + value_bytes, "\r\n");
    }
    client->sent_at = now();
    if (write(client->socket, request, length) != length) fail("a request was not sent");
}

// Returns whether the reply is complete.
static int receive(struct client *client) {
    static char reply[VALUE_BYTES_MAX + 100];
    long length = read(client->socket, reply, sizeof reply - 1);
    if (length <= 0) fail("the connection was closed");
    reply[length] = 0;
    if (client->missing == 0) {
        char *end = strchr(reply, '\n');
        if (!end || (reply[0] != '+' && (reply[0] != '$' || atol(reply + 1) != value_bytes))) fail(reply);
        client->missing = end + 1 - reply + (reply[0] == '$' ? value_bytes + 2 : 0);
    }
    client->missing -= length;
    return client->missing == 0;
}

static long percentile(long total, double share) {
    long microseconds = 0;
    for (long seen = histogram[0]; seen < total * share; seen += histogram[++microseconds]) {}
    return microseconds;
}

int main(int argc, char **argv) {
    if (argc != 9) fail("wrong arguments");
    long clients = atol(argv[2]), done = 0;
    order = argv[4], first = atol(argv[5]), count = atol(argv[6]), read_percent = atol(argv[7]), value_bytes = atol(argv[8]);
    if (value_bytes > VALUE_BYTES_MAX || count < clients) fail("wrong sizes");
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
    printf("%ld %f %ld %ld\n", done, now() - begun, percentile(done, 0.5), percentile(done, 0.99));
}
