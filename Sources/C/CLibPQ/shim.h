#include <dlfcn.h>
#include <postgresql/libpq-fe.h>

#define HERO_LIBPQ_FUNCTIONS(DO) \
  DO(backendPID) DO(clear) DO(cmdTuples) DO(connectdbParams) DO(conninfo) DO(conninfoFree) DO(conninfoParse) \
  DO(consumeInput) DO(enterPipelineMode) DO(errorMessage) DO(finish) DO(flush) DO(freemem) DO(getResult) DO(getisnull) DO(getlength) \
  DO(getvalue) DO(host) DO(hostaddr) DO(isBusy) DO(libVersion) DO(nfields) DO(notifies) DO(ntuples) DO(parameterStatus) \
  DO(pipelineSync) DO(port) DO(resultErrorField) DO(resultStatus) DO(sendPrepare) DO(sendQueryParams) DO(sendQueryPrepared) \
  DO(setNoticeReceiver) DO(setnonblocking) DO(socket) DO(sslStruct) DO(status) DO(transactionStatus)

/* The functions of libpq that the store calls, without their prefix "PQ". */
typedef struct {
#define HERO_DECLARE(name) __typeof__(PQ##name) *name;
  HERO_LIBPQ_FUNCTIONS(HERO_DECLARE)
  /* SSL_pending(3) of the OpenSSL that libpq uses; NULL if it has none. */
  int (*sslPending)(const void *ssl);
} hero_libpq;

/* Loads libpq and fills in `functions`. Returns NULL on success, or else the message of dlerror(3). */
static inline const char *hero_libpq_load(hero_libpq *functions) {
  void *library = dlopen("libpq.so.5", RTLD_NOW | RTLD_LOCAL);
  if (!library) return dlerror();
#define HERO_FIND(name) \
  if (!(functions->name = (__typeof__(functions->name))dlsym(library, "PQ" #name))) return dlerror();
  HERO_LIBPQ_FUNCTIONS(HERO_FIND)
  functions->sslPending = (__typeof__(functions->sslPending))dlsym(library, "SSL_pending");
  return NULL;
}
