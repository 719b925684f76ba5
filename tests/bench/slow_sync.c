/* A library for LD_PRELOAD that makes every sync take $SYNC_US microseconds, on a disk with $DISK_MB_S megabytes a second.
 *
 * It sleeps in place of the sync, so that the machine's own disk adds no noise. Nothing is durable: use it for measurements
 * only. A sync waits for all pages that the process has dirtied before it, in any file. Two things are kinder than a real
 * disk: concurrent syncs overlap without a limit, and a page that is written again while it is dirty counts once.
 */
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <time.h>

enum { BLOCK_BYTES = 512 };

static struct {
    pthread_mutex_t mutex;
    long blocks;
    double idle_from;
} disk = {.mutex = PTHREAD_MUTEX_INITIALIZER};

static double setting(const char *name) {
    const char *value = getenv(name);
    return value ? atof(value) : 0;
}

/* Queues the blocks that were dirtied since the last call. Returns the second at which the disk has written them. */
static double queue_dirty_blocks(double now, double bytes_a_second) {
    struct rusage usage;

    pthread_mutex_lock(&disk.mutex);
    getrusage(RUSAGE_SELF, &usage);
    if (disk.idle_from < now) disk.idle_from = now;
    disk.idle_from += (usage.ru_oublock - disk.blocks) * BLOCK_BYTES / bytes_a_second;
    disk.blocks = usage.ru_oublock;

    double written_at = disk.idle_from;
    pthread_mutex_unlock(&disk.mutex);
    return written_at;
}

static int wait_as_a_sync(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    double until = time.tv_sec + time.tv_nsec / 1e9;

    if (setting("DISK_MB_S")) until = queue_dirty_blocks(until, setting("DISK_MB_S") * 1e6);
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
