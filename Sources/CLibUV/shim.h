/* libuv, plus system calls that Swift cannot import because they are variadic or need _GNU_SOURCE. */
#include <uv.h>
#include <fcntl.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/pidfd.h>
#include <sys/prctl.h>
#include <sys/socket.h>

static inline int hero_set_thread_name(const char *name) { return prctl(PR_SET_NAME, name, 0, 0, 0); }
static inline int hero_adopt_orphans(void) { return prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); }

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
