// A clock that can be set, for one dynamically linked program: the time of day
// is the machine's plus so many seconds as the file LAB_CLOCK says. All other
// clocks are the machine's: they do not jump when somebody sets the time.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

// Its children keep the machine's time: Belay's helper must agree with the kubelet.
__attribute__((constructor)) static void only_here(void) { unsetenv("LD_PRELOAD"); }

static long long offset(void) {
	char text[32] = {0};
	const char *path = getenv("LAB_CLOCK");
	int fd = path ? (int)syscall(SYS_openat, AT_FDCWD, path, O_RDONLY | O_CLOEXEC, 0) : -1;
	if (fd < 0) return 0;
	long got = syscall(SYS_read, fd, text, sizeof text - 1);
	syscall(SYS_close, fd);
	return got > 0 ? atoll(text) : 0;
}

int clock_gettime(clockid_t id, struct timespec *t) {
	int failed = (int)syscall(SYS_clock_gettime, id, t);
	if (!failed && (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE)) t->tv_sec += offset();
	return failed;
}

int gettimeofday(struct timeval *t, void *zone) {
	(void)zone;
	struct timespec now;
	int failed = clock_gettime(CLOCK_REALTIME, &now);
	t->tv_sec = now.tv_sec;
	t->tv_usec = now.tv_nsec / 1000;
	return failed;
}

time_t time(time_t *out) {
	struct timespec now;
	if (clock_gettime(CLOCK_REALTIME, &now)) return -1;
	if (out) *out = now.tv_sec;
	return now.tv_sec;
}
