// Carries IP packets between the TUN devices of network namespaces, as long-distance links would. Many kernels lack netem.
//
//   delay DESCRIPTOR...
//
// The Nth descriptor is the device of region N, whose addresses are 10.0.N.*. Each line of standard input sets one
// direction of a link, and its reply is the number of bytes delivered there so far. The program ends with its input.
//
//   FROM TO DELAY_SECONDS JITTER LOSS BYTES_PER_SECOND
//
// Jitter and loss are fractions. A loss of 1 cuts the link, and a rate of 0 is unlimited.
#define _GNU_SOURCE
#include <err.h>
#include <math.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { REGIONS_MAX = 8, READS_MAX = 64, IP_HEADER_BYTES = 20, DESTINATION_REGION_OFFSET = 18 };

// The buffer in front of a link with a limited rate. What would wait longer is dropped, as by a router.
static const double BUFFER_SECONDS = 0.1;

struct packet {
    struct packet *next;
    double due;
    ssize_t size;
    unsigned char bytes[];
};

// Packets leave in the order of their arrival, whatever their jitter.
static struct link {
    double delay, jitter, loss, rate, busy_until;
    long delivered;
    struct packet *first, *last;
} links[REGIONS_MAX + 1][REGIONS_MAX + 1];

// Standard input, and then the regions' devices.
static struct pollfd inputs[REGIONS_MAX + 1];
static int regions;

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static int is_region(int number) { return number >= 1 && number <= regions; }

static void configure(void) {
    char line[200];
    int from, to, length;
    if (!fgets(line, sizeof line, stdin)) exit(0);
    if (sscanf(line, "%d %d%n", &from, &to, &length) != 2 || !is_region(from) || !is_region(to)) errx(2, "no link: %s", line);
    struct link *link = &links[from][to];
    if (sscanf(line + length, "%lf %lf %lf %lf", &link->delay, &link->jitter, &link->loss, &link->rate) != 4)
        errx(2, "incomplete: %s", line);
    dprintf(STDOUT_FILENO, "%ld\n", link->delivered);
}

static void enqueue(struct link *link, const unsigned char *bytes, ssize_t size) {
    double sent = now();
    if (drand48() < link->loss) return;
    if (link->rate > 0) {
        if (link->busy_until > sent + BUFFER_SECONDS) return;
        sent = link->busy_until = fmax(link->busy_until, sent) + size / link->rate;
    }
    struct packet *packet = malloc(sizeof *packet + size);
    if (!packet) err(1, "malloc");
    *packet = (struct packet){.due = sent + link->delay * (1 + link->jitter * (2 * drand48() - 1)), .size = size};
    memcpy(packet->bytes, bytes, size);
    *(link->first ? &link->last->next : &link->first) = packet;
    link->last = packet;
}

static void receive(int from) {
    static unsigned char bytes[1 << 16];
    ssize_t size;
    for (int count = 0; count < READS_MAX && (size = read(inputs[from].fd, bytes, sizeof bytes)) > 0; count++) {
        int version = bytes[0] >> 4, to = bytes[DESTINATION_REGION_OFFSET];
        if (size >= IP_HEADER_BYTES && version == 4 && is_region(to)) enqueue(&links[from][to], bytes, size);
    }
}

// Delivers the packets that are due, and returns when the next one is.
static double deliver(struct link *link, int device) {
    for (struct packet *packet; (packet = link->first); free(packet)) {
        if (packet->due > now()) return packet->due;
        if (write(device, packet->bytes, packet->size) > 0) link->delivered += packet->size;
        link->first = packet->next;
    }
    return INFINITY;
}

int main(int count, char **arguments) {
    regions = count - 1;
    if (regions > REGIONS_MAX) errx(2, "at most %d regions", REGIONS_MAX);
    for (int at = 0; at <= regions; at++) inputs[at] = (struct pollfd){at ? atoi(arguments[at]) : STDIN_FILENO, POLLIN, 0};
    setbuf(stdin, NULL);
    srand48(getpid());
    // Where it is permitted, this keeps the delays exact on a busy machine.
    sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){.sched_priority = 1});
    for (;;) {
        double next = now() + 0.5;
        for (int from = 1; from <= regions; from++)
            for (int to = 1; to <= regions; to++) next = fmin(next, deliver(&links[from][to], inputs[to].fd));
        if (ppoll(inputs, regions + 1, &(struct timespec){.tv_nsec = fmax(0, next - now()) * 1e9}, NULL) < 0) err(1, "ppoll");
        if (inputs[0].revents) configure();
        for (int from = 1; from <= regions; from++) {
            if (inputs[from].revents & ~POLLIN) errx(1, "the device of region %d is gone", from);
            if (inputs[from].revents) receive(from);
        }
    }
}
