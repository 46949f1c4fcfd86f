// Logs in to one PostgreSQL server as psql does, for the store, authentication and sinks. The driver gets a ready socket,
// because it lacks most modes of TLS, `require_auth` and SASLprep.
// The password is sent only with a method that the URL allows.
import * as PgConnection from "@effect/sql-pg/PgConnection"
import { type BackendMessage, encodeSslRequest, makeParser } from "@effect/sql-pg/PgProtocol"
import { Effect, Predicate, Redacted, Result, type Scope } from "effect"
import { ConnectionError, SqlError } from "effect/sql/SqlError"
import type { Socket } from "node:net"
import { Duplex } from "node:stream"
import { TLSSocket } from "node:tls"
import { errorMessage } from "../../std/errors.ts"
import { prepared } from "../saslprep.ts"
import { ConnectFailed, type Database, databaseDialer, handshakeAdvice, keptAlive, type Server } from "./Database.ts"
import { startTls } from "./Dialer.ts"

export interface PostgresOptions extends Pick<PgConnection.Config, "maxMessageSize"> {
  /** The time for the login, unless the URL has `connect_timeout`. */
  readonly timeoutMillis: number
}

/** The driver offers neither the server's warnings nor a way to drop a connection. These of its fields give us both. */
export interface Driver extends PgConnection.PgConnection {
  readonly session: { readonly socket: Duplex }
  dispatch: (message: BackendMessage<unknown>) => void
  fatal: (error: SqlError, destroysSocket?: boolean) => void
  query: PgConnection.PgConnection["query"]
}

const isDriver = (connection: PgConnection.PgConnection): connection is Driver =>
  "session" in connection && "dispatch" in connection && "fatal" in connection

/** The server has reported an error during a statement, and has then closed the connection. */
export class ClosedByServer extends Error {
  readonly sqlState: string | undefined

  constructor(reason: string | undefined, sqlState: string | undefined) {
    super(`the server has closed the connection: ${reason}`)
    this.sqlState = sqlState
  }
}

type Failure = ConnectFailed | SqlError
type Connecting<E> = Effect.Effect<Driver, E, Scope.Scope>

/** Only SCRAM takes the password after SASLprep, and the driver needs it before the server names its method. */
const needsRawPassword = new ConnectFailed("the server asks for the password without SASLprep")

export const connectPostgres = (database: Database, server: Server, options: PostgresOptions): Connecting<SqlError> =>
  Effect.suspend(() => {
    const { parameters, tls } = database
    let wasEncrypted = false
    const attempt = (
      use: "disable" | "prefer" | "require",
      password = prepared(database.password)
    ): Connecting<Failure> =>
      postgresSocket(database, server, use).pipe(
        Effect.flatMap((socket) => {
          wasEncrypted = socket instanceof TLSSocket
          const another = postgresSocket(database, server, wasEncrypted ? "require" : "disable")
          return logIn(database, { socket, another, password }, options)
        }),
        Effect.catch((error) => error === needsRawPassword ? attempt(use, database.password) : Effect.fail(error))
      )
    const otherWay = (error: Failure): Connecting<Failure> => {
      if (tls.use === "allow" && isTurnedAway(error)) return attempt("prefer")
      const mayGoPlain = error instanceof HandshakeFailed
        ? tls.verify === "nothing"
        : wasEncrypted && isTurnedAway(error)
      if (tls.use !== "prefer" || !mayGoPlain) return Effect.fail(error)
      return Effect.mapError(attempt("disable"), (second) => isTurnedAway(second) ? error : second)
    }
    const seconds = parameters.get("connect_timeout")
    return attempt(tls.use === "allow" ? "disable" : tls.use).pipe(
      Effect.catch(otherWay),
      Effect.timeoutOrElse({
        duration: seconds === undefined ? options.timeoutMillis : Number(seconds) * 1000 || Infinity,
        orElse: () => Effect.fail(new ConnectFailed("Connection timed out"))
      }),
      Effect.mapError((cause) =>
        cause instanceof SqlError
          ? cause
          : new SqlError({ reason: new ConnectionError({ cause, message: "Failed to connect", operation: "connect" }) })
      )
    )
  })

/** True if pg_hba.conf has no entry for this kind of connection. PgBouncer reports that as a protocol violation. */
const isTurnedAway = (error: Failure): boolean =>
  error instanceof SqlError && Predicate.hasProperty(error.reason.cause, "code") &&
  (error.reason.cause.code === "28000" || error.reason.cause.code === "08P01")

class HandshakeFailed extends ConnectFailed {
  override readonly name = "HandshakeFailed"
}

/** For a name with several addresses, the runtime has an error for each, and no message of its own. */
const asError = (error: unknown): ConnectFailed => {
  const all: ReadonlyArray<unknown> = error instanceof AggregateError ? error.errors : [error]
  return new ConnectFailed(all.map(errorMessage).join(", "))
}

/** Destroys the socket, unless the event comes. */
const awaitEvent = <A>(socket: Socket, event: string): Effect.Effect<A, ConnectFailed> =>
  Effect.callback<A, ConnectFailed>((resume) => {
    // The listener for errors stays, because an error without one would end the process.
    socket.on("error", (error) => resume(Effect.fail(asError(error))))
    socket.once("close", () => resume(Effect.fail(new ConnectFailed("the server has closed the connection"))))
    socket.once(event, (value: A) => resume(Effect.succeed(value)))
  }).pipe(Effect.onError(() => Effect.sync(() => socket.destroy())))

/** Opens a socket and negotiates TLS on it. If TLS is required, the caller gets an encrypted socket or none. */
const postgresSocket = Effect.fnUntraced(function* (
  database: Database,
  server: Server,
  use: "disable" | "prefer" | "require"
): Effect.fn.Return<Socket, ConnectFailed> {
  const { dialer, tls } = yield* databaseDialer(database, server, use)
  const socket = yield* Effect.try({ try: () => dialer.plain("path" in server ? {} : keptAlive), catch: asError })
  yield* awaitEvent(socket, "connect")
  if (tls === undefined) return socket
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
  return yield* Effect.try({ try: () => startTls(socket, { ...tls, ...host }), catch: asError }).pipe(
    Effect.tap((secure) => awaitEvent(secure, "secureConnect")),
    Effect.onError(() => Effect.sync(() => socket.destroy())),
    Effect.mapError(({ message }) => new HandshakeFailed(`${message.slice(0, 130)}. ${handshakeAdvice(database)}`))
  )
})

interface Attempt {
  readonly socket: Socket
  /** Opens a socket of the same kind. */
  readonly another: Effect.Effect<Socket, ConnectFailed>
  readonly password: string
}

const logIn = Effect.fnUntraced(function* (
  database: Database,
  { another, password, socket }: Attempt,
  { maxMessageSize }: PostgresOptions
) {
  const { methods, parameters, table } = database
  let refusal: ConnectFailed | undefined
  const onMethod = (method: string): void => {
    if (methods?.includes(method) === false) {
      refusal = new ConnectFailed(
        `the server's authentication method is "${method}", which require_auth in ${table}.url does not allow. ` +
          "Change pg_hba.conf or require_auth"
      )
    } else if (password !== database.password && (method === "password" || method === "md5")) {
      refusal ??= needsRawPassword
    }
    if (refusal !== undefined) socket.destroy()
  }
  let streams = 0
  const connection = yield* PgConnection.make({
    stream: () => streams++ === 0 ? watchMethods(socket, onMethod, maxMessageSize) : cancelStream(another),
    username: database.user || undefined,
    password: password === "" ? undefined : Redacted.make(password),
    database: database.database || undefined,
    applicationName: parameters.get("application_name") ?? "emqttd",
    startupOptions: parameters.get("options"),
    connectTimeout: Infinity,
    maxMessageSize
  }).pipe(Effect.onError(() => Effect.sync(() => socket.destroy())), Effect.mapError((error) => refusal ?? error))
  if (!isDriver(connection)) return yield* Effect.die(new Error("the driver of PostgreSQL has changed its fields"))
  return refusal === undefined ? keepLastError(connection) : yield* Effect.fail(refusal)
})

/** The driver reports an error only when the server is ready again. Otherwise it says no more than "Connection closed". */
const keepLastError = (driver: Driver): Driver => {
  const { dispatch } = driver
  const fatal = driver.fatal.bind(driver)
  let cause: ClosedByServer | undefined
  driver.dispatch = (message) => {
    dispatch(message)
    if (message._tag === "ErrorResponse") cause = new ClosedByServer(message.fields.message, message.fields.code)
    else if (message._tag === "ReadyForQuery") cause = undefined
  }
  driver.fatal = (error, destroysSocket) =>
    fatal(cause ? new SqlError({ reason: new ConnectionError({ cause, operation: "query" }) }) : error, destroysSocket)
  return driver
}

const methodNames: ReadonlyMap<string, string> = new Map([
  ["AuthenticationCleartextPassword", "password"],
  ["AuthenticationMD5Password", "md5"],
  ["AuthenticationSASL", "scram-sha-256"]
])

/** Reports each method that the server asks for, before the driver sees the request. */
const watchMethods = (socket: Socket, onMethod: (method: string) => void, maxMessageSize?: number): Socket => {
  const parser = makeParser({ maxMessageSize })
  let wasAsked = false
  const onData = (chunk: Uint8Array): void => {
    // The driver fails on the same bytes, and reports them.
    for (const { _tag } of Result.getOrElse(Result.try(() => parser.push(chunk)), () => [])) {
      const method = methodNames.get(_tag)
      if (method !== undefined) {
        wasAsked = true
        onMethod(method)
      } else if (_tag === "ReadyForQuery") {
        socket.off("data", onData)
        if (!wasAsked) onMethod("none")
      }
    }
  }
  return socket.on("data", onData)
}

/** To cancel a statement, the driver writes one request to a new stream at once, and waits until that closes. */
const cancelStream = (open: Effect.Effect<Socket, ConnectFailed>): Duplex => {
  const stream = new Duplex({
    read() {},
    write(request: Uint8Array) {
      const send = (socket: Socket) =>
        Effect.callback<void>((resume) => {
          socket.once("close", () => resume(Effect.void)).resume().write(request)
          return Effect.sync(() => void socket.destroy())
        })
      const interrupt = Effect.runCallback(Effect.flatMap(open, send), { onExit: () => stream.destroy() })
      stream.once("close", () => interrupt())
    }
  })
  return stream
}
