/* utf8proc: the widths of characters in a terminal. wcwidth(3) knows them only in a UTF-8 locale. */
#include <utf8proc.h>
