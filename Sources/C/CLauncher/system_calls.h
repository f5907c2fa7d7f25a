/* Wrappers for the system calls of Linux 5.2 to 5.12 that musl lacks. See their manual pages in section 2. */
#ifndef HERO_SYSTEM_CALLS_H
#define HERO_SYSTEM_CALLS_H

#include <linux/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

static inline int close_range(unsigned first, unsigned last, int flags) {
  return syscall(SYS_close_range, first, last, flags);
}

static inline int fsopen(const char *type, unsigned flags) { return syscall(SYS_fsopen, type, flags); }

static inline int fsconfig(int context, unsigned command, const char *key, const void *value, int number) {
  return syscall(SYS_fsconfig, context, command, key, value, number);
}

static inline int fsmount(int context, unsigned flags, unsigned attributes) {
  return syscall(SYS_fsmount, context, flags, attributes);
}

static inline int open_tree(int directory, const char *path, unsigned flags) {
  return syscall(SYS_open_tree, directory, path, flags);
}

static inline int move_mount(int from, const char *from_path, int to, const char *to_path, unsigned flags) {
  return syscall(SYS_move_mount, from, from_path, to, to_path, flags);
}

static inline int mount_setattr(int mount, const char *path, unsigned flags, struct mount_attr *change, size_t size) {
  return syscall(SYS_mount_setattr, mount, path, flags, change, size);
}

#endif
