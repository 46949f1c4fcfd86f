// Opens a socket to a PostgreSQL server, and negotiates TLS on it. Used by connectPostgres.ts.
// Invariant: if TLS is required, the caller gets an encrypted socket or none.
import { encodeSslRequest } from "@effect/sql-pg/PgProtocol"
import { Effect } from "effect"
import * as net from "node:net"
import * as tls from "node:tls"
import type { Database } from "../../config/database/databaseOf.ts"
import type { Server } from "../../config/database/splitUrl.ts"
import { DialRefused, limitedTo } from "../limitedTo.ts"
import { ConnectFailed } from "./ConnectFailed.ts"
import { handshakeAdvice, tlsOptions } from "./tlsOptions.ts"

export class HandshakeFailed extends ConnectFailed {
  override readonly name = "HandshakeFailed"
}

/** For a name with several addresses, the runtime has an error for each, and no message of its own. */
const asError = (error: unknown): ConnectFailed => {
  const all: ReadonlyArray<unknown> = error instanceof AggregateError ? error.errors : [error]
  return new ConnectFailed(all.map((one) => one instanceof Error ? one.message : String(one)).join(", "))
}

/** Destroys the socket, unless the event comes. */
const awaitEvent = <A>(socket: net.Socket, event: string): Effect.Effect<A, ConnectFailed> =>
  Effect.callback<A, ConnectFailed>((resume) => {
    // The listener for errors stays, because an error without one would end the process.
    socket.on("error", (error) => resume(Effect.fail(asError(error))))
    socket.once("close", () => resume(Effect.fail(new ConnectFailed("the server has closed the connection"))))
    socket.once(event, (value: A) => resume(Effect.succeed(value)))
  }).pipe(Effect.onError(() => Effect.sync(() => socket.destroy())))

export const postgresSocket = Effect.fnUntraced(function* (
  database: Database,
  server: Server,
  use: "disable" | "prefer" | "require"
): Effect.fn.Return<net.Socket, ConnectFailed> {
  const limited = limitedTo(database.dialLimits, server)
  if (limited instanceof DialRefused) return yield* Effect.fail(asError(limited))
  const options = use === "disable" ? undefined : yield* tlsOptions(database, server)
  const forTcp = "path" in server ? {} : { noDelay: true, keepAlive: true, keepAliveInitialDelay: 10_000 }
  const socket = yield* Effect.try({ try: () => net.connect({ ...server, ...limited, ...forTcp }), catch: asError })
  yield* awaitEvent(socket, "connect")
  if (options === undefined) return socket
  socket.write(encodeSslRequest())
  // Bytes behind the one of the response would not be encrypted.
  const response = String(yield* awaitEvent<Buffer>(socket, "data"))
  if (response === "N" && use === "prefer") return socket
  if (response !== "S") {
    socket.destroy()
    const key = `${database.table}.url`
    return yield* Effect.fail(
      response === "N"
        ? new ConnectFailed(
          `the server does not support TLS, which the settings require. Turn it on there, or change ${key}`
        )
        : new HandshakeFailed(`the response to the request for TLS is invalid. Check the port in ${key}`)
    )
  }
  const host = "path" in server ? {} : { host: server.name ?? server.host }
  return yield* Effect.try({ try: () => tls.connect({ ...options, ...host, socket }), catch: asError }).pipe(
    Effect.tap((secure) => awaitEvent(secure, "secureConnect")),
    Effect.onError(() => Effect.sync(() => socket.destroy())),
    Effect.mapError(({ message }) => new HandshakeFailed(`${message.slice(0, 130)}. ${handshakeAdvice(database)}`))
  )
})
