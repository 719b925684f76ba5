/* The least that a broker can do for the benchmark's clients: it receives batches, checks their CRCs, appends them to one
 * file and syncs it, all in one thread. For a fetch it reads, checks and sends them. Its CPU time is the floor of a row.
 *
 *   floor PORT FILE
 *
 * It has one topic, and forgets it when a client names another. A name that ends in -N has N partitions. It trusts its
 * clients, and speaks one old version of each request.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <limits.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/uio.h>
#include <unistd.h>

#ifdef __aarch64__
#include <arm_acle.h>
#define CRC_BYTE __crc32cb
#define CRC_WORD __crc32cd
#else
#include <nmmintrin.h>
#define CRC_BYTE _mm_crc32_u8
#define CRC_WORD _mm_crc32_u64
#endif

enum { PRODUCE = 0, FETCH = 1, LIST_OFFSETS = 2, METADATA = 3, API_VERSIONS = 18, INIT_PRODUCER_ID = 22 };
enum { UNSUPPORTED_VERSION = 35 };
enum { MAX_PARTITIONS = 1000, MAX_CONNECTIONS = 1024, READ_BYTES = 4 << 20, BUFFER_BYTES = 64 << 20, FETCH_BYTES = 1 << 20 };
enum { CRC_AT = 17, CRC_FROM = 21, LAST_OFFSET_DELTA_AT = 23, CRC_BLOCK = 1024 };

typedef unsigned char byte;

struct batch {
    int64_t next_offset;
    off_t position;
    size_t size;
};

struct partition {
    struct batch *batches;
    size_t count;
    int64_t end;
};

struct connection {
    int fd;
    byte *in, *unread, *in_end;
    byte *out, *out_end;
    /* A fetch that has found no records yet. */
    byte *parked;
};

static int port, file;
static char topic[256];
static int partition_count;
static struct partition partitions[MAX_PARTITIONS];
static struct connection connections[MAX_CONNECTIONS];
static int connection_limit;

/* The batches that are not written yet, and where the file ends with and without them. */
static struct iovec pending[IOV_MAX];
static int pending_count;
static off_t file_end, written_end, synced_end;

static void die(const char *what) {
    perror(what);
    exit(1);
}

/* What a block of zeros makes of each byte of a CRC. It joins the CRCs of three blocks, which are computed at the same time. */
static uint32_t shifts[4][256];

static void prepare_crc(void) {
    for (int place = 0; place < 4; place++) {
        for (uint32_t value = 0; value < 256; value++) {
            uint32_t crc = value << 8 * place;
            for (int n = 0; n < CRC_BLOCK / 8; n++) crc = CRC_WORD(crc, 0);
            shifts[place][value] = crc;
        }
    }
}

static uint32_t shifted(uint32_t crc) {
    return shifts[0][crc & 255] ^ shifts[1][crc >> 8 & 255] ^ shifts[2][crc >> 16 & 255] ^ shifts[3][crc >> 24];
}

static uint64_t word(const byte *at) {
    uint64_t value;
    memcpy(&value, at, sizeof value);
    return value;
}

static uint32_t crc32c(const byte *at, size_t size) {
    uint32_t crc = ~0u;

    for (; size >= 3 * CRC_BLOCK; at += 3 * CRC_BLOCK, size -= 3 * CRC_BLOCK) {
        uint64_t first = crc, second = 0, third = 0;
        for (int n = 0; n < CRC_BLOCK; n += 8) {
            first = CRC_WORD(first, word(at + n));
            second = CRC_WORD(second, word(at + CRC_BLOCK + n));
            third = CRC_WORD(third, word(at + 2 * CRC_BLOCK + n));
        }
        crc = shifted(shifted(first) ^ second) ^ third;
    }

    for (; size >= 8; at += 8, size -= 8) crc = CRC_WORD(crc, word(at));
    while (size--) crc = CRC_BYTE(crc, *at++);
    return ~crc;
}

static uint64_t peek(const byte *at, int bytes) {
    uint64_t value = 0;
    while (bytes--) value = value << 8 | *at++;
    return value;
}

static uint64_t get(byte **at, int bytes) {
    *at += bytes;
    return peek(*at - bytes, bytes);
}

static void skip_text(byte **at) {
    int16_t length = (int16_t)get(at, 2);
    if (length > 0) *at += length;
}

static void poke(byte *at, uint64_t value, int bytes) {
    for (; bytes--; value >>= 8) at[bytes] = (byte)value;
}

static void put(byte **at, uint64_t value, int bytes) {
    poke(*at, value, bytes);
    *at += bytes;
}

static void put_text(byte **at, const char *text) {
    put(at, strlen(text), 2);
    *at = mempcpy(*at, text, strlen(text));
}

static void check(const byte *batch, size_t size) {
    if (crc32c(batch + CRC_FROM, size - CRC_FROM) != peek(batch + CRC_AT, 4)) die("a batch has a wrong CRC");
}

static void write_pending(void) {
    if (pending_count && pwritev(file, pending, pending_count, written_end) != file_end - written_end) die("write");
    written_end = file_end;
    pending_count = 0;
}

/* Reads the name of a topic. Another name than the last one empties the file. */
static void get_topic(byte **at) {
    size_t length = get(at, 2);
    const char *name = (const char *)*at;
    *at += length;
    if (strlen(topic) == length && !memcmp(topic, name, length)) return;

    snprintf(topic, sizeof topic, "%.*s", (int)length, name);
    partition_count = atoi(strrchr(topic, '-') + 1);
    for (int n = 0; n < MAX_PARTITIONS; n++) partitions[n].count = partitions[n].end = 0;

    if (ftruncate(file, 0)) die("truncate");
    file_end = written_end = synced_end = pending_count = 0;
}

/* Reads the head of the only topic in a request, and writes that of the response. Returns the number of partitions. */
static int echo_topic(byte **in, byte **out) {
    get(in, 4);
    get_topic(in);
    int count = get(in, 4);

    put(out, 1, 4);
    put_text(out, topic);
    put(out, count, 4);
    return count;
}

static void append(struct partition *partition, byte *batch, size_t size) {
    check(batch, size);
    poke(batch, partition->end, 8);
    partition->end += peek(batch + LAST_OFFSET_DELTA_AT, 4) + 1;

    size_t count = partition->count++;
    if ((count & (count - 1)) == 0) partition->batches = realloc(partition->batches, (2 * count + 1) * sizeof(struct batch));
    partition->batches[count] = (struct batch){partition->end, file_end, size};

    if (pending_count == IOV_MAX) write_pending();
    pending[pending_count++] = (struct iovec){batch, size};
    file_end += size;
}

/* Version 7. */
static void produce(byte *in, byte **out) {
    skip_text(&in);
    in += 2 + 4; /* acks, timeout */

    for (int left = echo_topic(&in, out); left; left--) {
        int index = get(&in, 4);
        size_t size = get(&in, 4);

        put(out, index, 4);
        put(out, 0, 2);
        put(out, partitions[index].end, 8);
        put(out, -1, 8); /* append time */
        put(out, 0, 8);  /* start offset */

        append(&partitions[index], in, size);
        in += size;
    }
    put(out, 0, 4);
}

/* Adds the synced batches from an offset on to a response. */
static void put_batches(byte **out, const struct partition *partition, int64_t offset) {
    size_t low = 0, high = partition->count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (partition->batches[middle].next_offset <= offset) low = middle + 1;
        else high = middle;
    }

    for (size_t sent = 0; low < partition->count; low++) {
        struct batch batch = partition->batches[low];
        if (batch.position >= synced_end || (sent && sent + batch.size > FETCH_BYTES)) return;

        if (pread(file, *out, batch.size, batch.position) != (ssize_t)batch.size) die("read");
        check(*out, batch.size);
        *out += batch.size;
        sent += batch.size;
    }
}

/* Version 4. Returns whether it has found records. */
static int fetch(byte *in, byte **out) {
    int has_records = 0;
    in += 4 * 4 + 1; /* replica, wait, least and most bytes, isolation */
    put(out, 0, 4);

    for (int left = echo_topic(&in, out); left; left--) {
        int index = get(&in, 4);
        int64_t offset = get(&in, 8);
        in += 4;

        put(out, index, 4);
        put(out, 0, 2);
        put(out, partitions[index].end, 8); /* high watermark */
        put(out, partitions[index].end, 8); /* last stable offset */
        put(out, 0, 4);                     /* aborted transactions */

        byte *records = *out += 4;
        put_batches(out, &partitions[index], offset);
        poke(records - 4, *out - records, 4);
        has_records |= *out > records;
    }
    return has_records;
}

/* Version 1. */
static void list_offsets(byte *in, byte **out) {
    in += 4;

    for (int left = echo_topic(&in, out); left; left--) {
        int index = get(&in, 4);
        int is_latest = (int64_t)get(&in, 8) == -1;

        put(out, index, 4);
        put(out, 0, 2);
        put(out, -1, 8);
        put(out, is_latest ? partitions[index].end : 0, 8);
    }
}

/* Version 1. */
static void metadata(byte *in, byte **out) {
    put(out, 1, 4); /* one broker, with id 1 */
    put(out, 1, 4);
    put_text(out, "127.0.0.1");
    put(out, port, 4);
    put(out, -1, 2); /* rack */
    put(out, 1, 4);  /* controller */

    int has_topic = (int32_t)get(&in, 4) > 0;
    put(out, has_topic, 4);
    if (!has_topic) return;

    get_topic(&in);
    put(out, 0, 2);
    put_text(out, topic);
    put(out, 0, 1);
    put(out, partition_count, 4);

    for (int index = 0; index < partition_count; index++) {
        put(out, 0, 2);
        put(out, index, 4);
        for (int n = 0; n < 5; n++) put(out, 1, 4); /* leader, one replica, one of them in sync */
    }
}

static void api_versions(int version, byte **out) {
    static const int ranges[][3] = {{PRODUCE, 0, 7},  {FETCH, 0, 4},        {LIST_OFFSETS, 0, 1},
                                    {METADATA, 0, 1}, {API_VERSIONS, 0, 0}, {INIT_PRODUCER_ID, 0, 0}};
    int count = sizeof ranges / sizeof *ranges;

    put(out, version ? UNSUPPORTED_VERSION : 0, 2);
    put(out, count, 4);
    for (int n = 0; n < 3 * count; n++) put(out, ranges[n / 3][n % 3], 2);
}

/* Version 0. */
static void init_producer_id(byte **out) {
    put(out, 0, 4 + 2);
    put(out, 1, 8);
    put(out, 0, 2);
}

/* Adds the response to a request to those of its connection. Returns false for a fetch that must wait. */
static int answer(struct connection *connection, byte *in) {
    int key = get(&in, 2);
    int version = get(&in, 2);
    byte *out = connection->out_end + 4;
    put(&out, get(&in, 4), 4);
    skip_text(&in);

    switch (key) {
    case PRODUCE: produce(in, &out); break;
    case LIST_OFFSETS: list_offsets(in, &out); break;
    case METADATA: metadata(in, &out); break;
    case API_VERSIONS: api_versions(version, &out); break;
    case INIT_PRODUCER_ID: init_producer_id(&out); break;
    case FETCH:
        if (!fetch(in, &out)) return 0;
        break;
    default: die("an unknown request");
    }

    poke(connection->out_end, out - connection->out_end - 4, 4);
    connection->out_end = out;
    return 1;
}

static void disconnect(struct connection *connection) {
    close(connection->fd);
    free(connection->in);
    free(connection->out);
    free(connection->parked);
    *connection = (struct connection){0};
}

static void receive(struct connection *connection) {
    size_t left = connection->in_end - connection->unread;
    if (left == 0 || connection->unread - connection->in > READ_BYTES) {
        connection->unread = memmove(connection->in, connection->unread, left);
        connection->in_end = connection->in + left;
    }

    ssize_t got = read(connection->fd, connection->in_end, READ_BYTES);
    if (got <= 0) return disconnect(connection);
    connection->in_end += got;

    while (connection->in_end - connection->unread >= 4) {
        size_t size = peek(connection->unread, 4);
        byte *request = connection->unread + 4;
        if (request + size > connection->in_end) return;

        if (!answer(connection, request)) connection->parked = memcpy(malloc(size), request, size);
        connection->unread = request + size;
    }
}

static void send_responses(struct connection *connection) {
    if (connection->parked && answer(connection, connection->parked)) {
        free(connection->parked);
        connection->parked = NULL;
    }

    ssize_t size = connection->out_end - connection->out;
    connection->out_end = connection->out;
    if (size && send(connection->fd, connection->out, size, MSG_NOSIGNAL) != size) disconnect(connection);
}

static void watch(int epoll, int fd) {
    struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};
    if (fd < 0 || fd >= MAX_CONNECTIONS || epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event)) die("socket");
}

static void accept_client(int epoll, int listener) {
    int fd = accept(listener, NULL, NULL);
    watch(epoll, fd);
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));

    byte *in = malloc(BUFFER_BYTES);
    byte *out = malloc(BUFFER_BYTES);
    connections[fd] = (struct connection){.fd = fd, .in = in, .unread = in, .in_end = in, .out = out, .out_end = out};
    if (fd >= connection_limit) connection_limit = fd + 1;
}

int main(int argc, char **argv) {
    if (argc != 3) return fprintf(stderr, "see the head of floor.c\n"), 2;
    port = atoi(argv[1]);
    file = open(argv[2], O_RDWR | O_CREAT | O_TRUNC, 0600);
    if (file < 0) die(argv[2]);
    prepare_crc();

    int epoll = epoll_create1(0);
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, MAX_CONNECTIONS)) die("listen");
    watch(epoll, listener);

    for (;;) {
        struct epoll_event ready[MAX_CONNECTIONS];
        int count = epoll_wait(epoll, ready, MAX_CONNECTIONS, -1);
        for (int n = 0; n < count; n++) {
            if (ready[n].data.fd == listener) accept_client(epoll, listener);
            else receive(&connections[ready[n].data.fd]);
        }

        write_pending();
        if (synced_end < file_end && fdatasync(file)) die("sync");
        synced_end = file_end;

        for (int fd = 0; fd < connection_limit; fd++) send_responses(&connections[fd]);
    }
}
