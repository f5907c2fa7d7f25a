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

/* A mail server's reply. `text` is printable ASCII, with a space before each line and "..." where it was cut. */
struct hero_mail_reply {
  long status;
  char text[256];
};

/* Sends `message`, whose lines end with CRLF, to an smtp or smtps URL. Waits 15 seconds for the connection, and up to
   10 minutes for a reply after the login. Thread-safe.
   - recipients: addresses separated by '\n'. Those that the server refuses are skipped.
   - needs_tls: whether to fail, before any login, if the server offers no STARTTLS. The certificate is verified if
     this or `authority_text` is set.
   - greeting_seconds: the time until the end of the login.
   - replies: zeroed; receives the latest reply that is not about a recipient, followed by one for each recipient.
   Returns 0 if any recipient got the message, or -1 with a message in `error`. */
int hero_mail(
  const char *url, const char *sender, const char *recipients, const void *message, size_t size,
  const char *authority_text, int allows_private, int needs_tls, long greeting_seconds,
  struct hero_mail_reply *replies, char *error, size_t error_size);
