/* Relays TCP connections on 127.0.0.1, and delays each direction by half of a round trip.
 *
 *   relay ROUND_TRIP_US PORT:TARGET_PORT...      prints one line once it listens, and runs until it is killed
 *
 * Each direction holds at most 64 MiB. With $LINK_MB_S, all connections and directions share so many megabytes a second.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum { SMALL_BYTES = 1500, READ_BYTES = 256 << 10, HELD_BYTES = 64 << 20 };

/* The bytes of one read. A chunk without any is the end of the stream. */
struct chunk {
    struct chunk *next;
    int64_t due_us;
    ssize_t length;
    char bytes[];
};

struct direction {
    int from, to;
};

struct route {
    int listener, target_port;
};

static int64_t one_way_us;

static struct {
    pthread_mutex_t mutex;
    double bytes_a_us, idle_from_us;
} wire = {.mutex = PTHREAD_MUTEX_INITIALIZER};

static int64_t now_us(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000LL + now.tv_nsec / 1000;
}

/* Returns when so many bytes have left, after all that came before them. Requests are small, and pass at once. */
static int64_t sent_us(ssize_t length) {
    if (!wire.bytes_a_us || length < SMALL_BYTES) return now_us();

    pthread_mutex_lock(&wire.mutex);
    if (wire.idle_from_us < now_us()) wire.idle_from_us = now_us();
    int64_t sent = wire.idle_from_us += length / wire.bytes_a_us;
    pthread_mutex_unlock(&wire.mutex);
    return sent;
}

static struct sockaddr_in loopback(int port) {
    return (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

static struct chunk *receive(int socket, char *buffer) {
    ssize_t length = recv(socket, buffer, READ_BYTES, 0);
    if (length < 0) length = 0;

    struct chunk *chunk = malloc(sizeof *chunk + length);
    if (!chunk) abort();
    *chunk = (struct chunk){.due_us = sent_us(length) + one_way_us, .length = length};
    memcpy(chunk->bytes, buffer, length);
    return chunk;
}

/* Copies one direction until its end. Then it ends the other one, too. */
static void *carry(void *argument) {
    struct direction *way = argument;
    struct chunk *first = NULL, *last = NULL;
    char *buffer = malloc(READ_BYTES);
    ssize_t held = 0;

    for (;;) {
        int64_t wait_us = first ? first->due_us - now_us() : 1000000;
        if (first && wait_us <= 0) {
            struct chunk *due = first;
            if (!due->length || send(way->to, due->bytes, due->length, MSG_NOSIGNAL) != due->length) break;

            held -= due->length;
            first = due->next;
            free(due);
            continue;
        }

        int may_read = held < HELD_BYTES && !(first && !last->length);
        struct pollfd source = {.fd = may_read ? way->from : -1, .events = POLLIN};
        struct timespec wait = {wait_us / 1000000, wait_us % 1000000 * 1000};
        if (ppoll(&source, 1, &wait, NULL) > 0) {
            struct chunk *chunk = receive(way->from, buffer);

            held += chunk->length;
            *(first ? &last->next : &first) = chunk;
            last = chunk;
        }
    }

    shutdown(way->from, SHUT_RDWR);
    shutdown(way->to, SHUT_RDWR);
    for (struct chunk *next; first; first = next) {
        next = first->next;
        free(first);
    }
    free(buffer);
    return NULL;
}

static void *relay(void *argument) {
    struct direction *up = argument;
    struct direction down = {.from = up->to, .to = up->from};
    pthread_t other;

    if (pthread_create(&other, NULL, carry, &down)) abort();
    carry(up);
    pthread_join(other, NULL);

    close(up->from);
    close(up->to);
    free(up);
    return NULL;
}

static void detach(void *(*work)(void *), void *argument) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, work, argument)) abort();
    pthread_detach(thread);
}

static void *accept_all(void *argument) {
    struct route *route = argument;
    struct sockaddr_in target = loopback(route->target_port);
    int on = 1;

    for (;;) {
        int near = accept(route->listener, NULL, NULL);
        if (near < 0 && errno == ECONNABORTED) continue;
        if (near < 0) abort();

        int far = socket(AF_INET, SOCK_STREAM, 0);
        if (connect(far, (struct sockaddr *)&target, sizeof target)) {
            close(near);
            close(far);
            continue;
        }

        setsockopt(near, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        setsockopt(far, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        struct direction *up = malloc(sizeof *up);
        *up = (struct direction){.from = near, .to = far};
        detach(relay, up);
    }
    return NULL;
}

int main(int count, char **arguments) {
    if (count < 3) {
        fprintf(stderr, "usage: relay ROUND_TRIP_US PORT:TARGET_PORT...\n");
        return 2;
    }
    one_way_us = atol(arguments[1]) / 2;
    wire.bytes_a_us = getenv("LINK_MB_S") ? atof(getenv("LINK_MB_S")) : 0;

    for (int at = 2; at < count; at++) {
        struct route *route = malloc(sizeof *route);
        int port, on = 1;
        if (sscanf(arguments[at], "%d:%d", &port, &route->target_port) != 2) {
            fprintf(stderr, "relay: %s is not PORT:TARGET_PORT\n", arguments[at]);
            return 2;
        }

        struct sockaddr_in address = loopback(port);
        route->listener = socket(AF_INET, SOCK_STREAM, 0);
        setsockopt(route->listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
        if (bind(route->listener, (struct sockaddr *)&address, sizeof address) || listen(route->listener, 64)) {
            perror("relay: cannot listen");
            return 1;
        }
        detach(accept_all, route);
    }

    puts("listening");
    fflush(stdout);
    pthread_exit(NULL);
}
