/* Directory system calls that Swift cannot make directly, because they or their constants need _GNU_SOURCE. */
#ifndef HERO_DIRECTORIES_H
#define HERO_DIRECTORIES_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* The statx(2) fields of an open file. */
struct hero_file {
  uint64_t mount; /* STATX_MNT_ID; 0 from a kernel before 5.8 */
  uint64_t device;
  uint32_t mode;
  uint32_t owner;
};

/* Opens a directory for reading. Fails for symbolic links and other file types. */
int hero_open_directory(int parent, const char *name);
/* The same with O_PATH, which needs no permission on the directory. */
int hero_open_directory_path(int parent, const char *name);
int hero_describe(int descriptor, struct hero_file *file);
/* getdents64(2). */
ssize_t hero_read_entries(int descriptor, void *buffer, size_t size);
/* Allocates blocks for a file without changing its length (FALLOC_FL_KEEP_SIZE). */
int hero_allocate_blocks(int descriptor, long bytes);
/* memmem(3). */
void *hero_find_bytes(const void *bytes, size_t count, const void *wanted, size_t length);
/* syncfs(2). */
int hero_sync_file_system(int descriptor);
/* The kernel's Landlock ABI, or -1 with errno set. */
long hero_landlock_version(void);

#endif
