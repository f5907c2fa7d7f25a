#define _GNU_SOURCE
#define CURL_DISABLE_TYPECHECK
#include "post.h"

#include <arpa/inet.h>
#include <curl/curl.h>
#include <dlfcn.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

static const long timeout_ms = 15000;
/* RFC 5321, 4.5.3.2.6: a client that gives up on the acknowledgement sooner causes duplicates. */
static const long mail_reply_seconds = 600;

#define FUNCTIONS(DO) \
  DO(global_init) DO(easy_init) DO(easy_setopt) DO(easy_perform) DO(easy_getinfo) DO(easy_cleanup) DO(easy_strerror) \
  DO(slist_append) DO(slist_free_all)

static struct {
#define DECLARE(name) typeof(curl_##name) *name;
  FUNCTIONS(DECLARE)
} curl;

int hero_post_prepare(char *error, size_t error_size) {
  if (curl.slist_free_all) return 0;
  void *library = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);
  if (!library) {
    snprintf(error, error_size, "%s", dlerror());
    return -1;
  }
#define FIND(name) \
  if (!(curl.name = (typeof(curl.name))dlsym(library, "curl_" #name))) { \
    snprintf(error, error_size, "libcurl.so.4 has no curl_" #name); \
    return -1; \
  }
  FUNCTIONS(FIND)
  curl.global_init(CURL_GLOBAL_DEFAULT);
  return 0;
}

/* Returns whether the address is outside the special-purpose (RFC 6890) and multicast ranges. */
static int is_public_v4(uint32_t address) {
  static const struct { uint32_t network; int length; } others[] = {
    {0x00000000, 8}, {0x0A000000, 8}, {0x64400000, 10}, {0x7F000000, 8}, {0xA9FE0000, 16}, {0xAC100000, 12},
    {0xC0000000, 24}, {0xC0000200, 24}, {0xC0A80000, 16}, {0xC6120000, 15}, {0xC6336400, 24}, {0xCB007100, 24},
    {0xE0000000, 3},
  };
  for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
    if ((address ^ others[i].network) >> (32 - others[i].length) == 0) return 0;
  }
  return 1;
}

static int is_public(const struct sockaddr *address) {
  if (address->sa_family == AF_INET) return is_public_v4(ntohl(((const struct sockaddr_in *)address)->sin_addr.s_addr));
  if (address->sa_family != AF_INET6) return 0;
  const uint8_t *bytes = ((const struct sockaddr_in6 *)address)->sin6_addr.s6_addr;
  static const uint8_t mapped[12] = {[10] = 0xFF, [11] = 0xFF}, translated[12] = {0x00, 0x64, 0xFF, 0x9B};
  uint32_t inner;
  if (!memcmp(bytes, mapped, 12) || !memcmp(bytes, translated, 12)) {
    memcpy(&inner, bytes + 12, 4);
    return is_public_v4(ntohl(inner));
  }
  if (bytes[0] == 0x20 && bytes[1] == 0x02) {
    memcpy(&inner, bytes + 2, 4);
    return is_public_v4(ntohl(inner));
  }
  /* Global unicast is 2000::/3, except 2001::/23 (IETF protocol assignments). */
  return bytes[0] >> 5 == 1 && !(bytes[0] == 0x20 && bytes[1] == 0x01 && bytes[2] < 2);
}

int hero_is_private_address(const char *host) {
  struct addrinfo hints = {.ai_flags = AI_NUMERICHOST}, *found = NULL;
  if (getaddrinfo(host, NULL, &hints, &found) != 0) return 0;
  int result = !is_public(found->ai_addr);
  freeaddrinfo(found);
  return result;
}

struct call {
  int allows_private;
  int was_private;
  char details[CURL_ERROR_SIZE];
};

/* Checks the address at connect time, so that DNS rebinding cannot bypass the check. */
static curl_socket_t open_socket(void *data, curlsocktype purpose, struct curl_sockaddr *address) {
  (void)purpose;
  struct call *call = data;
  if (!call->allows_private && !is_public(&address->addr)) {
    call->was_private = 1;
    return CURL_SOCKET_BAD;
  }
  return socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

static size_t ignore(char *bytes, size_t size, size_t count, void *data) {
  (void)bytes, (void)data;
  return size * count;
}

static struct curl_slist *split_lines(const char *text) {
  struct curl_slist *lines = NULL;
  for (const char *next = text; *next;) {
    size_t length = strcspn(next, "\n");
    char *line = strndup(next, length);
    lines = curl.slist_append(lines, line);
    free(line);
    next += length + (next[length] == '\n');
  }
  return lines;
}

/* libcurl before 7.85 takes the protocols only as bits. */
static void allow_protocols(CURL *handle, const char *names, long bits) {
  if (curl.easy_setopt(handle, CURLOPT_PROTOCOLS_STR, names) == CURLE_OK) return;
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
  curl.easy_setopt(handle, CURLOPT_PROTOCOLS, bits);
#pragma GCC diagnostic pop
}

/* Runs a transfer with the checks that all protocols share. `call` must outlive the handle. */
static int perform(
  CURL *handle, struct call *call, const char *url, const char *authorities, const char *authority_text, char *error,
  size_t error_size) {
  curl.easy_setopt(handle, CURLOPT_URL, url);
  /* After a timeout, leave a pending DNS lookup to its thread instead of waiting for it. */
  curl.easy_setopt(handle, CURLOPT_QUICK_EXIT, 1L);
  curl.easy_setopt(handle, CURLOPT_NOSIGNAL, 1L);
  /* Disable proxies: `open_socket` would check the proxy's address instead of the server's. */
  curl.easy_setopt(handle, CURLOPT_PROXY, "");
  curl.easy_setopt(handle, CURLOPT_OPENSOCKETFUNCTION, open_socket);
  curl.easy_setopt(handle, CURLOPT_OPENSOCKETDATA, call);
  curl.easy_setopt(handle, CURLOPT_WRITEFUNCTION, ignore);
  curl.easy_setopt(handle, CURLOPT_ERRORBUFFER, call->details);
  if (authorities || authority_text) {
    curl.easy_setopt(handle, CURLOPT_CAINFO, authorities);
    /* libcurl would also trust its built-in directory of system CAs. */
    curl.easy_setopt(handle, CURLOPT_CAPATH, (char *)NULL);
  }
  CURLcode code = CURLE_OK;
  if (authority_text) {
    struct curl_blob blob = {(void *)authority_text, strlen(authority_text), CURL_BLOB_COPY};
    code = curl.easy_setopt(handle, CURLOPT_CAINFO_BLOB, &blob);
  }
  if (code == CURLE_OK) code = curl.easy_perform(handle);
  if (code == CURLE_OK) return 0;
  if (call->was_private) {
    snprintf(error, error_size, "the URL resolves to a private address; set allow_private to permit it");
  } else if (code == CURLE_UNKNOWN_OPTION && authority_text) {
    snprintf(error, error_size, "a stored CA needs libcurl 7.77 or later; add the CA to the system's instead");
  } else if (code == CURLE_UNSUPPORTED_PROTOCOL && !strncmp(url, "smtp", 4)) {
    snprintf(error, error_size, "this libcurl has no SMTP; replace libcurl-minimal with the full libcurl");
  } else {
    snprintf(error, error_size, "%s", *call->details ? call->details : curl.easy_strerror(code));
  }
  return -1;
}

long hero_post(
  const char *url, const char *headers, const void *body, size_t size, const char *authorities,
  const char *authority_text, int allows_private, long *retry_after, char *error, size_t error_size) {
  CURL *handle = curl.easy_init();
  if (!handle) {
    snprintf(error, error_size, "out of memory");
    return 0;
  }
  struct curl_slist *lines = split_lines(headers);
  struct call call = {.allows_private = allows_private};
  allow_protocols(handle, "http,https", CURLPROTO_HTTP | CURLPROTO_HTTPS);
  curl.easy_setopt(handle, CURLOPT_TIMEOUT_MS, timeout_ms);
  curl.easy_setopt(handle, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)size);
  curl.easy_setopt(handle, CURLOPT_POSTFIELDS, body);
  curl.easy_setopt(handle, CURLOPT_HTTPHEADER, lines);
  long status = 0;
  if (perform(handle, &call, url, authorities, authority_text, error, error_size) == 0) {
    curl.easy_getinfo(handle, CURLINFO_RESPONSE_CODE, &status);
    curl_off_t seconds = 0;
    curl.easy_getinfo(handle, CURLINFO_RETRY_AFTER, &seconds);
    *retry_after = (long)seconds;
  }
  curl.slist_free_all(lines);
  curl.easy_cleanup(handle);
  return status;
}

/* An SMTP session. libcurl reports neither a reply's text nor which recipients were refused. */
struct dialogue {
  struct hero_mail_reply *replies;
  /* Receives the next reply. */
  struct hero_mail_reply *current;
  size_t recipient_count, recipients_sent;
  int is_continued, is_over;
};

static int starts_with(const char *line, size_t size, const char *prefix) {
  return size >= strlen(prefix) && !memcmp(line, prefix, strlen(prefix));
}

static void add_reply_line(struct dialogue *dialogue, const char *line, size_t size) {
  if (size < 4) return;
  struct hero_mail_reply *reply = dialogue->current;
  if (!dialogue->is_continued) memset(reply, 0, sizeof *reply);
  dialogue->is_continued = line[3] == '-';
  reply->status = strtol((char[]){line[0], line[1], line[2], 0}, NULL, 10);
  size_t length = strlen(reply->text);
  for (size_t i = 3; i < size && line[i] != '\r' && line[i] != '\n'; i++) {
    if (length == sizeof reply->text - 1) {
      memcpy(reply->text + length - 3, "...", 3);
      return;
    }
    reply->text[length++] = i == 3 ? ' ' : line[i] >= ' ' && line[i] <= '~' ? line[i] : '?';
  }
}

static int follow(CURL *handle, curl_infotype type, char *line, size_t size, void *data) {
  (void)handle;
  struct dialogue *dialogue = data;
  if (type == CURLINFO_HEADER_OUT && starts_with(line, size, "QUIT\r")) dialogue->is_over = 1;
  if (dialogue->is_over) return 0;
  if (type == CURLINFO_HEADER_IN) {
    add_reply_line(dialogue, line, size);
  } else if (type == CURLINFO_HEADER_OUT) {
    int is_recipient = starts_with(line, size, "RCPT TO:") && dialogue->recipients_sent < dialogue->recipient_count;
    dialogue->current = dialogue->replies + (is_recipient ? ++dialogue->recipients_sent : 0);
    memset(dialogue->current, 0, sizeof *dialogue->current);
  }
  return 0;
}

/* Tells a lost route from a slow server: while connecting and, with keepalive probes, while waiting for a reply. */
static int limit_silence(void *data, curl_socket_t socket, curlsocktype purpose) {
  (void)data, (void)purpose;
  setsockopt(socket, IPPROTO_TCP, TCP_USER_TIMEOUT, &(unsigned){timeout_ms}, sizeof(unsigned));
  return CURL_SOCKOPT_OK;
}

static void watch(CURL *handle, struct dialogue *dialogue, long greeting_seconds) {
  curl.easy_setopt(handle, CURLOPT_DEBUGFUNCTION, follow);
  curl.easy_setopt(handle, CURLOPT_DEBUGDATA, dialogue);
  curl.easy_setopt(handle, CURLOPT_VERBOSE, 1L);
  curl.easy_setopt(handle, CURLOPT_SOCKOPTFUNCTION, limit_silence);
  curl.easy_setopt(handle, CURLOPT_TCP_KEEPALIVE, 1L);
  curl.easy_setopt(handle, CURLOPT_TCP_KEEPIDLE, 5L);
  curl.easy_setopt(handle, CURLOPT_TCP_KEEPINTVL, 5L);
  curl.easy_setopt(handle, CURLOPT_CONNECTTIMEOUT, greeting_seconds);
  curl.easy_setopt(handle, CURLOPT_SERVER_RESPONSE_TIMEOUT, mail_reply_seconds);
  curl.easy_setopt(handle, CURLOPT_TIMEOUT, greeting_seconds + mail_reply_seconds);
}

int hero_mail(
  const char *url, const char *sender, const char *recipients, const void *message, size_t size,
  const char *authority_text, int allows_private, int needs_tls, long greeting_seconds,
  struct hero_mail_reply *replies, char *error, size_t error_size) {
  FILE *source = fmemopen((void *)message, size, "r");
  CURL *handle = source ? curl.easy_init() : NULL;
  if (!handle) {
    if (source) fclose(source);
    snprintf(error, error_size, "out of memory");
    return -1;
  }
  struct curl_slist *lines = split_lines(recipients);
  struct call call = {.allows_private = allows_private};
  allow_protocols(handle, "smtp,smtps", CURLPROTO_SMTP | CURLPROTO_SMTPS);
  curl.easy_setopt(handle, CURLOPT_USE_SSL, (long)(needs_tls ? CURLUSESSL_ALL : CURLUSESSL_TRY));
  if (!needs_tls && !authority_text) {
    /* Plain text would be accepted too, so a check protects nothing (RFC 7435). Stock relays sign their own certificate. */
    curl.easy_setopt(handle, CURLOPT_SSL_VERIFYPEER, 0L);
    curl.easy_setopt(handle, CURLOPT_SSL_VERIFYHOST, 0L);
  }
  struct dialogue dialogue = {.replies = replies, .current = replies};
  for (struct curl_slist *line = lines; line; line = line->next) dialogue.recipient_count++;
  watch(handle, &dialogue, greeting_seconds);
  /* libcurl before 8.2 knows only this spelling. */
  curl.easy_setopt(handle, CURLOPT_MAIL_RCPT_ALLLOWFAILS, 1L);
  curl.easy_setopt(handle, CURLOPT_MAIL_FROM, sender);
  curl.easy_setopt(handle, CURLOPT_MAIL_RCPT, lines);
  curl.easy_setopt(handle, CURLOPT_UPLOAD, 1L);
  curl.easy_setopt(handle, CURLOPT_READDATA, source);
  int status = perform(handle, &call, url, NULL, authority_text, error, error_size);
  curl.easy_cleanup(handle);
  curl.slist_free_all(lines);
  fclose(source);
  return status;
}
