/* A library for LD_PRELOAD that makes every sync take $SYNC_US microseconds.
 *
 * It sleeps in place of the sync, so that the machine's own disk adds no noise. Nothing is durable: use it for measurements
 * only. Concurrent syncs overlap without a limit, which a real disk does not allow.
 */
#include <errno.h>
#include <stdlib.h>
#include <time.h>

static int wait_as_a_sync(void) {
    const char *setting = getenv("SYNC_US");
    long us = setting ? atol(setting) : 0;
    struct timespec left = {us / 1000000, us % 1000000 * 1000};

    while (nanosleep(&left, &left) && errno == EINTR) {}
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
