/* Encrypts a connection with OpenSSL, if the Makefile found it (LOADGEN_TLS).
 * It accepts every certificate, because only the broker's work is measured.
 */
#ifndef LOADGEN_TLS_H
#define LOADGEN_TLS_H

#include <stddef.h>
#include <sys/types.h>

/* Call it once before the first connection. Ends the program if it was built without TLS. */
void tls_init(void);

/* Starts a TLS session on a connected socket. The first send or receive does the handshake. */
void *tls_open(int fd);
void tls_close(void *session);

/* Like send and recv, including errno. After EAGAIN, the caller may repeat the bytes from another address. */
ssize_t tls_send(void *session, const void *buf, size_t len);
ssize_t tls_recv(void *session, void *buf, size_t len);

#endif
