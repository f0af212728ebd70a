// slow-disk MICROSECONDS PROGRAM [ARGUMENT...]
//
// Becomes PROGRAM, with a delay before each fsync and fdatasync. A seccomp filter reports only those two calls to a
// child process, which lets each continue after the delay and exits with PROGRAM. Needs Linux 5.19.
//
// The usual tools treat systems unequally. Go programs bypass LD_PRELOAD. strace 6.1 stops a new thread at every system
// call until its first traced one, even with --seccomp-bpf.
#define _GNU_SOURCE
#include <err.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define SECOND_NS 1000000000LL
// Further concurrent syncs wait in the kernel.
#define MAX_HELD 1024

static int64_t now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * SECOND_NS + now.tv_nsec;
}

static int listen_for_syncs(void) {
  struct sock_filter steps[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
  };
  struct sock_fprog filter = {sizeof steps / sizeof *steps, steps};
  // Without WAIT_KILLABLE_RECV, each signal from a garbage collector would restart the delay.
  int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
  if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0) err(1, "prctl");
  int listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &filter);
  if (listener < 0) err(1, "seccomp");
  return listener;
}

// The delays of concurrent syncs overlap, as on a network volume.
static void delay_syncs(int listener, int program, int64_t delay_ns) {
  struct { uint64_t id; int64_t due_ns; } held[MAX_HELD];
  uint64_t first = 0, end = 0;
  prctl(PR_SET_TIMERSLACK, 1);
  for (;;) {
    int64_t left_ns = first == end ? 3600 * SECOND_NS : held[first % MAX_HELD].due_ns - now_ns();
    if (left_ns <= 0) {
      struct seccomp_notif_resp reply = {.id = held[first++ % MAX_HELD].id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
      // Fails only if the caller has been killed.
      ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &reply);
      continue;
    }
    struct pollfd events[] = {{program, POLLIN, 0}, {listener, end - first < MAX_HELD ? POLLIN : 0, 0}};
    ppoll(events, 2, &(struct timespec){left_ns / SECOND_NS, left_ns % SECOND_NS}, NULL);
    if (events[0].revents != 0) return;
    struct seccomp_notif call = {0};
    if (!(events[1].revents & POLLIN) || ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) continue;
    held[end % MAX_HELD].id = call.id;
    held[end++ % MAX_HELD].due_ns = now_ns() + delay_ns;
  }
}

int main(int count, char **arguments) {
  if (count < 3) errx(64, "usage: slow-disk MICROSECONDS PROGRAM [ARGUMENT...]");
  int program = syscall(SYS_pidfd_open, getpid(), 0);
  if (program < 0) err(1, "pidfd_open");
  int listener = listen_for_syncs();
  pid_t child = fork();
  if (child < 0) err(1, "fork");
  if (child == 0) {
    delay_syncs(listener, program, atoll(arguments[1]) * 1000);
    return 0;
  }
  execvp(arguments[2], arguments + 2);
  err(127, "%s", arguments[2]);
}
