#pragma once

#include <stddef.h>

/* A repository file that is embedded in the binary. */
struct hero_embedded_file {
  const char *name;
  const unsigned char *bytes;
  size_t count;
};

/* openrpc.json. */
const struct hero_embedded_file *hero_openrpc_document(void);

/* The files of Sources/Dashboard/Page, terminated by an entry whose name is NULL. */
const struct hero_embedded_file *hero_dashboard_files(void);
