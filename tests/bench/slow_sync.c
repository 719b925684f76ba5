/* A library for LD_PRELOAD that makes every sync take $SYNC_US microseconds, on a disk with $DISK_MB_S megabytes a second.
 *
 * It sleeps in place of the sync, so that the machine's own disk adds no noise. Nothing is durable: use it for measurements
 * only. A sync waits for all bytes that the process has written before it, to any file on any file system. It is kinder than
 * a real disk in that concurrent syncs overlap without a limit.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static struct {
    pthread_mutex_t mutex;
    long bytes;
    double idle_from;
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
    char text[512] = "";
    long others_before = other_bytes;
    int file = open("/proc/self/io", O_RDONLY);

    if (file < 0 || read(file, text, sizeof text - 1) <= 0) abort();
    close(file);

    long others_after = other_bytes;
    return atol(strstr(text, "wchar:") + strlen("wchar:")) - (others_after > others_before ? others_after : others_before);
}

/* Queues the bytes that were written since the last call. Returns the second at which the disk has them. */
static double queue_new_bytes(double now, double bytes_a_second) {
    pthread_mutex_lock(&disk.mutex);
    long bytes = file_bytes();

    if (disk.idle_from < now) disk.idle_from = now;
    if (bytes > disk.bytes) {
        disk.idle_from += (bytes - disk.bytes) / bytes_a_second;
        disk.bytes = bytes;
    }

    double written_at = disk.idle_from;
    pthread_mutex_unlock(&disk.mutex);
    return written_at;
}

static int wait_as_a_sync(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    double until = time.tv_sec + time.tv_nsec / 1e9;

    if (setting("DISK_MB_S")) until = queue_new_bytes(until, setting("DISK_MB_S") * 1e6);
    until += setting("SYNC_US") / 1e6;

    time.tv_sec = until;
    time.tv_nsec = (until - time.tv_sec) * 1e9;
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &time, NULL) == EINTR) {}
    return 0;
}

int fsync(int file) {
    (void)file;
    return wait_as_a_sync();
}

int fdatasync(int file) {
    (void)file;
    return wait_as_a_sync();
}
