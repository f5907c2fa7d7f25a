/* OpenSSL: libcrypto and libssl, and those of its macros that Swift cannot use by itself. */
#ifndef HERO_OPENSSL_SHIM_H
#define HERO_OPENSSL_SHIM_H

#include <openssl/bio.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <openssl/sha.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

/* Returns a new key on P-256, or NULL. Swift cannot call a variadic function. */
static inline EVP_PKEY *hero_new_p256_key(void) { return EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256"); }

/* SHA-256 without EVP, whose first use reads openssl.cnf and loads the providers. A node without TLS needs neither. */
static inline void hero_sha256(const void *bytes, size_t count, unsigned char *digest) {
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
  SHA256_CTX context;
  SHA256_Init(&context);
  SHA256_Update(&context, bytes, count);
  SHA256_Final(digest, &context);
#pragma GCC diagnostic pop
  OPENSSL_cleanse(&context, sizeof context);
}

static inline int hero_ssl_set_versions(SSL_CTX *context, int lowest, int highest) {
  return SSL_CTX_set_min_proto_version(context, lowest) && SSL_CTX_set_max_proto_version(context, highest);
}
static inline int hero_ssl_set_groups(SSL_CTX *context, const char *names) {
  return SSL_CTX_set1_groups_list(context, names);
}
static inline void hero_ssl_harden(SSL_CTX *context) {
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
}
/* Makes idle connections free their buffers, about 33 KiB each. */
static inline void hero_ssl_release_buffers(SSL_CTX *context) { SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS); }
/* Disables the server's session cache; clients resume with tickets instead. */
static inline void hero_ssl_keep_no_sessions(SSL_CTX *context) {
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
}
static inline int hero_ssl_set_server_name(SSL *connection, const char *name) {
  return (int)SSL_set_tlsext_host_name(connection, name);
}

static inline long hero_bio_bytes(BIO *memory, char **bytes) { return BIO_get_mem_data(memory, bytes); }

static inline int hero_print_name(BIO *output, const X509_NAME *name) {
  return X509_NAME_print_ex(output, name, 0, XN_FLAG_ONELINE);
}

static inline STACK_OF(X509) *hero_new_chain(void) { return sk_X509_new_null(); }
static inline int hero_chain_append(STACK_OF(X509) *chain, X509 *certificate) { return sk_X509_push(chain, certificate); }
/* Returns the peer's certificate chain, which the caller frees. On a server it excludes the client's leaf. */
static inline STACK_OF(X509) *hero_peer_chain(SSL *connection) {
  STACK_OF(X509) *chain = SSL_get_peer_cert_chain(connection);
  return chain ? X509_chain_up_ref(chain) : sk_X509_new_null();
}
static inline void hero_free_chain(STACK_OF(X509) *chain) { sk_X509_pop_free(chain, X509_free); }

#endif
