#pragma once

#include <stddef.h>

/* HTTP POST and mail through libcurl, which is loaded at run time so that a node without webhooks does not need it. */

/* Returns whether `host` is a numeric address that needs `allows_private`. It looks up no name. */
int hero_is_private_address(const char *host);

/* Loads libcurl. Call it once before those below. Returns 0, or -1 with a message in `error`. */
int hero_post_prepare(char *error, size_t error_size);

/* Posts `body` and waits up to 15 seconds for the response, discarding its body. Follows no redirects. Thread-safe.
   - headers: header lines separated by '\n'.
   - authorities: the path of a CA bundle; NULL for the system's.
   - authority_text: a CA bundle itself, or NULL.
   - allows_private: whether the server may have a non-public address.
   - retry_after: receives a response's Retry-After in seconds from now; 0 if it has none.
   Returns the HTTP status, or 0 with a message in `error`. */
long hero_post(
  const char *url, const char *headers, const void *body, size_t size, const char *authorities,
  const char *authority_text, int allows_private, long *retry_after, char *error, size_t error_size);

/* Sends `message`, whose lines end with CRLF, to an smtp or smtps URL, within the same time. Thread-safe.
   - recipients: addresses separated by '\n'.
   - needs_tls: whether to fail, before any login, if the server offers no STARTTLS. Certificates are always verified.
   Returns 0, or -1 with a message in `error`. */
int hero_mail(
  const char *url, const char *sender, const char *recipients, const void *message, size_t size,
  const char *authority_text, int allows_private, int needs_tls, char *error, size_t error_size);
