/* libuv, plus system calls that Swift cannot import because they are variadic or need _GNU_SOURCE. */
#include <uv.h>
#include <fcntl.h>
#include <spawn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

static inline int hero_set_thread_name(const char *name) { return prctl(PR_SET_NAME, name, 0, 0, 0); }
static inline int hero_adopt_orphans(void) { return prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); }

/* pidfd_open(2), for which glibc has a function only since 2.36. */
static inline int hero_open_pidfd(int pid) { return (int)syscall(SYS_pidfd_open, pid, 0); }

/* File actions of posix_spawn(3), with which tests start programs; glibc hides them without _GNU_SOURCE. */
int posix_spawn_file_actions_addchdir_np(posix_spawn_file_actions_t *actions, const char *path);
int posix_spawn_file_actions_addclosefrom_np(posix_spawn_file_actions_t *actions, int from);

/* memfd_create(2), declared here because glibc hides it without _GNU_SOURCE; 1 is MFD_CLOEXEC. */
int memfd_create(const char *name, unsigned flags);
static inline int hero_memory_file(const char *name) { return memfd_create(name, 1); }

/* accept4(2), declared here because glibc hides it without _GNU_SOURCE. */
int accept4(int descriptor, struct sockaddr *address, socklen_t *size, int flags);
static inline int hero_accept(int descriptor) { return accept4(descriptor, 0, 0, SOCK_NONBLOCK | SOCK_CLOEXEC); }

/* O_PATH of open(2), which glibc hides without _GNU_SOURCE. */
enum { HERO_O_PATH = __O_PATH };

/* The peer of a unix socket (unix(7), SO_PEERCRED). Mirrors struct ucred, which needs _GNU_SOURCE. */
struct hero_credentials { int pid; unsigned uid; unsigned gid; };
static inline int hero_peer_credentials(int descriptor, struct hero_credentials *peer) {
  socklen_t size = sizeof *peer;
  return getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, peer, &size);
}

/* Sends one message with up to 8 descriptors (unix(7), SCM_RIGHTS), whose macros Swift cannot import. */
static inline ssize_t hero_send_descriptors(int socket, const char *text, const int *descriptors, size_t count) {
  _Alignas(struct cmsghdr) char control[CMSG_SPACE(8 * sizeof(int))] = {0};
  if (count > 8) return errno = EINVAL, -1;
  struct iovec bytes = {.iov_base = (void *)text, .iov_len = strlen(text)};
  struct msghdr message = {
      .msg_iov = &bytes, .msg_iovlen = 1, .msg_control = control, .msg_controllen = CMSG_SPACE(count * sizeof(int))};
  struct cmsghdr *rights = CMSG_FIRSTHDR(&message);
  *rights = (struct cmsghdr){.cmsg_len = CMSG_LEN(count * sizeof(int)), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
  memcpy(CMSG_DATA(rights), descriptors, count * sizeof(int));
  return sendmsg(socket, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
}
