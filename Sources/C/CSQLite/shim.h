#include <sqlite3.h>

/* SQLITE_TRANSIENT, a macro that Swift does not import. It makes SQLite copy a bound value. */
static inline sqlite3_destructor_type hero_sqlite_transient(void) { return SQLITE_TRANSIENT; }

/* Turns off SQLite's memory statistics, which take a process-wide lock for each allocation. Only effective before the
   first connection is opened. Swift cannot call the variadic sqlite3_config. */
static inline void hero_sqlite_disable_memory_statistics(void) { sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0); }
