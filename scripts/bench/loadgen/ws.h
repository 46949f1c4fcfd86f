/* Puts the MQTT bytes of a connection into WebSocket frames and back. This is
 * only the part of RFC 6455 that a client in a benchmark needs. It does no
 * network I/O.
 */
#ifndef LOADGEN_WS_H
#define LOADGEN_WS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define WS_HEADER 14 /* the longest header: 2 bytes, 8 for the length, 4 for the mask */

/* The state of the received frames of a connection. */
struct ws_in {
    uint64_t left;      /* payload bytes of the current frame still to come */
    uint8_t head[10];   /* an incomplete header */
    uint8_t head_len;
    bool upgrading;     /* the response to the upgrade is not complete yet */
};

/* Writes the upgrade request for a path and returns its length. */
size_t ws_request(char *buf, size_t size, const char *path);

/* Turns the `len` bytes at p + WS_HEADER into a masked binary frame, which
 * begins at p. Returns the length of the frame. */
size_t ws_frame(uint8_t *p, size_t len);

/* Moves the payload of the frames in p[0..len) to the beginning of p, and
 * returns its length. Returns -1 for a close frame, and for a frame that a
 * broker must not send. */
ptrdiff_t ws_deframe(struct ws_in *in, uint8_t *p, size_t len);

/* Returns the length of the broker's HTTP response, 0 if it is not complete yet,
 * or -1 if the broker refused the upgrade. */
ptrdiff_t ws_response(const uint8_t *p, size_t len);

#endif
