/* libwslay: frames of the WebSocket protocol. */
#include <wslay/wslay.h>
