// Runs a program and its children with the system calls and socket options of Linux 4.MINOR on x86-64. A seccomp filter
// answers the newer ones as that kernel does. MINOR is given to the compiler.
//
//   old-kernel-calls PROGRAM [ARGUMENT...]
#include <errno.h>
#include <linux/filter.h>
#include <linux/if_tun.h>
#include <linux/netlink.h>
#include <linux/seccomp.h>
#include <netinet/udp.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

// System calls are numbered in the order of their introduction.
#if MINOR == 4
#define LAST_CALL SYS_mlock2
#elif MINOR == 9
#define LAST_CALL SYS_pkey_free
#elif MINOR == 19
#define LAST_CALL SYS_rseq
#else
#error "MINOR must be 4, 9 or 19"
#endif

#define KNOWN_OFFLOADS (TUN_F_CSUM | TUN_F_TSO4 | TUN_F_TSO6 | TUN_F_TSO_ECN | TUN_F_UFO)

#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
#define SKIP_UNLESS(test, value, instructions) BPF_JUMP(BPF_JMP | (test) | BPF_K, value, 0, instructions)
#define FAIL_WITH(error) BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | (error))

// Fails a call whose second argument is `second`, and whose third one passes `test` against `third`.
#define REFUSE(call, second, test, third, error)     \
  LOAD(nr), SKIP_UNLESS(BPF_JEQ, call, 5),           \
  LOAD(args[1]), SKIP_UNLESS(BPF_JEQ, second, 3),    \
  LOAD(args[2]), SKIP_UNLESS(test, third, 1),        \
  FAIL_WITH(error)

#define UNKNOWN_OPTION(level, option)                          \
  REFUSE(SYS_setsockopt, level, BPF_JEQ, option, ENOPROTOOPT), \
  REFUSE(SYS_getsockopt, level, BPF_JEQ, option, ENOPROTOOPT)

static struct sock_filter filter[] = {
  LOAD(nr), SKIP_UNLESS(BPF_JGT, LAST_CALL, 1), FAIL_WITH(ENOSYS),
  REFUSE(SYS_ioctl, TUNSETOFFLOAD, BPF_JSET, ~KNOWN_OFFLOADS, EINVAL),
  UNKNOWN_OPTION(SOL_UDP, UDP_GRO),
  UNKNOWN_OPTION(SOL_NETLINK, NETLINK_GET_STRICT_CHK),
#if MINOR < 18
  UNKNOWN_OPTION(SOL_UDP, UDP_SEGMENT),
#endif
#if MINOR < 12
  UNKNOWN_OPTION(SOL_SOCKET, SO_MEMINFO),
  UNKNOWN_OPTION(SOL_NETLINK, NETLINK_EXT_ACK),
#endif
#if MINOR < 5
  UNKNOWN_OPTION(SOL_SOCKET, SO_ATTACH_REUSEPORT_CBPF),
#endif
  BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
};

int main(int argc, char **argv) {
  struct sock_fprog program = {.len = sizeof filter / sizeof filter[0], .filter = filter};
  if (argc < 2) {
    fputs("usage: old-kernel-calls PROGRAM [ARGUMENT...]\n", stderr);
    return 2;
  }
  if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0) execvp(argv[1], argv + 1);
  perror("old-kernel-calls");
  return 1;
}
