/* Lets one launcher run several jobs in turn, which spares each of them the start and exit of a program.

   After a job the launcher sends one byte on CHANNEL_DESCRIPTOR. The node writes the next order over the last one, and
   answers with a message that is the job's ID and carries (unix(7), SCM_RIGHTS) its three standard streams, its control
   group if it has one, and its directory. The launcher has closed those of the previous job, so the kernel gives them the
   numbers of launcher.h. */

#define _GNU_SOURCE
#include "launcher.h"

#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* Where the job's ID stands in the command line, and the bytes available there, including a NUL. */
static char *title;
static size_t title_size;

/* Shows `text` after the program's name, and erases what was there: a sandbox can read its launcher's title. */
static void set_title(const char *text) {
  if (!title) return;
  size_t length = strnlen(text, title_size - 1);
  memmove(title, text, length);
  memset(title + length, 0, title_size - length);
}

void claim_title(int argc, char **argv) {
  if (argc != 3) return;
  char *last = strchr(argv[2], 0);
  title = argv[1];
  title_size = last - title;
  title[-1] = ' ';
  /* If the last byte of the arguments is not NUL, the kernel shows only the first string (proc_pid_cmdline(5)). */
  *last = ' ';
  set_title(title);
}

int offer_reuse(void) {
  close(GROUP_DESCRIPTOR);
  set_title("(idle)");
  if (chdir("/") != 0) return -1;
  close(STDOUT_FILENO);
  close(STDERR_FILENO);
  return send(CHANNEL_DESCRIPTOR, "", 1, MSG_NOSIGNAL) == 1 ? 0 : -1;
}

int receive_job(void) {
  static const int expected[] = {0, 1, 2, GROUP_DESCRIPTOR};
  enum { FEWEST = 4, MOST = 5 };
  char id[512] = "";
  _Alignas(struct cmsghdr) char control[CMSG_SPACE(MOST * sizeof(int))];
  struct iovec text = {.iov_base = id, .iov_len = sizeof id - 1};
  struct msghdr message = {.msg_iov = &text, .msg_iovlen = 1, .msg_control = control, .msg_controllen = sizeof control};
  if (recvmsg(CHANNEL_DESCRIPTOR, &message, 0) <= 0 || (message.msg_flags & MSG_CTRUNC)) return -1;
  struct cmsghdr *rights = CMSG_FIRSTHDR(&message);
  if (!rights || rights->cmsg_len < CMSG_LEN(FEWEST * sizeof(int))) return -1;
  const int *descriptors = (const int *)CMSG_DATA(rights);
  if (memcmp(descriptors, expected, sizeof expected) != 0) return -1;
  int directory = descriptors[(rights->cmsg_len - CMSG_LEN(0)) / sizeof(int) - 1];
  set_title(id);
  return fchdir(directory) == 0 ? close(directory) : -1;
}
