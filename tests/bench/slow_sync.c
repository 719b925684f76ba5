/* A library for LD_PRELOAD that makes every sync take $SYNC_US microseconds, on a disk with $DISK_MB_S megabytes a second.
 *
 * It sleeps in place of the sync, so that the machine's own disk adds no noise. Nothing is durable: use it for measurements
 * only. A sync waits for all bytes that the process has written before it, to any file on any file system.
 *
 *   $DISK_OPS_S        The operations a second. Each sync is one, and so are each 256 KiB, as on a cloud's volumes.
 *   $SYNCS_IN_SERIES   If 1, a sync waits for the earlier ones of its file. If 2, for all earlier ones.
 *   $DISK_COUNTER      A file of 8 bytes, in which the operations are counted.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { OPERATION_BYTES = 256 << 10, FILE_QUEUES = 4099 };

static struct {
    pthread_mutex_t mutex;
    long bytes;
    /* The seconds at which the bytes so far are written, the next operation may begin, and the last sync of each file ends. */
    double idle_from, next_operation, file_idle_from[FILE_QUEUES];
    double *operations;
} disk = {.mutex = PTHREAD_MUTEX_INITIALIZER};

/* The kernel counts the bytes of all writes. These went to sockets and pipes, or are about to. */
static atomic_long other_bytes;

static double setting(const char *name) {
    const char *value = getenv(name);
    return value ? atof(value) : 0;
}

ssize_t writev(int file, const struct iovec *parts, int count) {
    static ssize_t (*next)(int, const struct iovec *, int);
    struct stat status;
    long bytes = 0;

    if (!next) next = dlsym(RTLD_NEXT, "writev");
    if (fstat(file, &status) == 0 && S_ISREG(status.st_mode)) return next(file, parts, count);

    for (int part = 0; part < count; part++) bytes += parts[part].iov_len;
    other_bytes += bytes;

    ssize_t written = next(file, parts, count);
    other_bytes -= bytes - (written > 0 ? written : 0);
    return written;
}

ssize_t write(int file, const void *bytes, size_t count) {
    return writev(file, &(struct iovec){(void *)bytes, count}, 1);
}

/* Returns the bytes that the process has written to files. A write to a socket may make it too low for a moment. */
static long file_bytes(void) {
    static int file = -1;
    char text[512] = "";
    long others_before = other_bytes;

    if (file < 0) file = open("/proc/self/io", O_RDONLY | O_CLOEXEC);
    if (pread(file, text, sizeof text - 1, 0) <= 0) abort();

    long others_after = other_bytes;
    return atol(strstr(text, "wchar:") + strlen("wchar:")) - (others_after > others_before ? others_after : others_before);
}

static double later(double one, double other) {
    return one > other ? one : other;
}

__attribute__((constructor)) static void open_counter(void) {
    static double unseen;
    const char *path = getenv("DISK_COUNTER");

    disk.operations = path ? mmap(NULL, sizeof unseen, PROT_READ | PROT_WRITE, MAP_SHARED, open(path, O_RDWR), 0) : &unseen;
    if (disk.operations == MAP_FAILED) abort();
}

/* Queues a sync behind the bytes that were written since the last one. Returns the second at which it ends. */
static double queue_sync(int file, double now) {
    long new_bytes = later(file_bytes() - disk.bytes, 0);
    double operations = 1 + (double)new_bytes / OPERATION_BYTES;
    double begin = now;

    disk.bytes += new_bytes;
    *disk.operations += operations;

    if (setting("DISK_MB_S")) {
        disk.idle_from = later(disk.idle_from, now) + new_bytes / (setting("DISK_MB_S") * 1e6);
        begin = disk.idle_from;
    }
    if (setting("DISK_OPS_S")) {
        begin = later(begin, disk.next_operation);
        disk.next_operation = later(disk.next_operation, now) + operations / setting("DISK_OPS_S");
    }
    if (!setting("SYNCS_IN_SERIES")) return begin + setting("SYNC_US") / 1e6;

    struct stat status = {0};
    if (setting("SYNCS_IN_SERIES") == 1) fstat(file, &status);

    double *idle_from = &disk.file_idle_from[status.st_ino % FILE_QUEUES];
    return *idle_from = later(begin, *idle_from) + setting("SYNC_US") / 1e6;
}

int fsync(int file) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);

    pthread_mutex_lock(&disk.mutex);
    double until = queue_sync(file, time.tv_sec + time.tv_nsec / 1e9);
    pthread_mutex_unlock(&disk.mutex);

    time.tv_sec = until;
    time.tv_nsec = (until - time.tv_sec) * 1e9;
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &time, NULL) == EINTR) {}
    return 0;
}

int fdatasync(int file) {
    return fsync(file);
}
