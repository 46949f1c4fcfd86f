// One connection to an LDAP server, for bind and search. Loaded only if a directory is asked. Wrong credentials are a
// result, not a failure. After a client was bound, the connection is bound again before it searches.
import { Effect, type Scope } from "effect"
import { Client, ResultCodeError } from "ldapts"
import type * as net from "node:net"
import type { connect as connectTls, ConnectionOptions } from "node:tls"
import { startTls } from "../../../base/platform/outbound/Dialer.ts"
import { messageWithCauses } from "../../../base/std/errors.ts"
import { type BackendFailure, backendFailure } from "../../backends/Backend.ts"
import type { DatabaseConnection } from "../../backends/ConnectionPool.ts"
import { backendDialer, connectFailure, type ReachSettings, readDatabase } from "../../backends/transport.ts"

export interface LdapEntry {
  readonly dn: string
  readonly [attribute: string]: unknown
}

export interface LdapSearch {
  readonly base: string
  readonly filter: string
  readonly scope: "sub" | "base"
  /** "1.1" asks for no attributes. */
  readonly attributes: ReadonlyArray<string>
}

export interface LdapConnection extends DatabaseConnection {
  /** Gives false if the name or the password is wrong. An empty password is always wrong. */
  readonly bind: (dn: string, password: string) => Effect.Effect<boolean, BackendFailure>
  /** Binds without a name. Gives false if the server does not allow that. */
  readonly bindNobody: Effect.Effect<boolean, BackendFailure>
  /** Asks the server who is bound (RFC 4532): "dn:uid=bob,…" or "u:bob". Gives undefined if the server does not say. */
  readonly whoAmI: Effect.Effect<string | undefined, BackendFailure>
  /** Gives at most two entries, so the caller can see that there is more than one. */
  readonly search: (asked: LdapSearch) => Effect.Effect<ReadonlyArray<LdapEntry>, BackendFailure>
}

/**
 * Accepts ldap://host:389, ldaps://host:636 or ldapi://%2Frun%2Fslapd%2Fldapi. With ldap://, `tls` turns on StartTLS.
 */
export const openLdap = Effect.fnUntraced(function* (
  name: string,
  settings: Omit<ReachSettings, "password">
): Effect.fn.Return<LdapConnection, BackendFailure, Scope.Scope> {
  const { timeoutMillis } = settings
  const database = yield* readDatabase("ldap", name, settings)
  const { dialer, tls } = yield* backendDialer(name, database)
  const secure = new URL(settings.url).protocol === "ldaps:"
  // The library copies the whole response for each chunk, so a long response would block the event loop. The
  // connection is closed if a response gets too long.
  let received = 0
  const bounded = <S extends net.Socket>(socket: S): S => {
    socket.on("data", (chunk: Buffer) => {
      received += chunk.length
      if (received > maxResponse) socket.destroy(new Error(`a response of more than ${maxResponse} bytes`))
    })
    return socket
  }
  const ask = <A>(request: () => A): A => {
    received = 0
    return request()
  }
  const client = yield* Effect.acquireRelease(
    Effect.sync(() =>
      new Client({
        // The library takes only the scheme from this, because it gets its sockets below.
        url: secure ? "ldaps://localhost" : "ldap://localhost",
        connectTimeout: timeoutMillis,
        timeout: timeoutMillis,
        ...(secure && tls !== undefined ? { tlsOptions: { ...tls } } : {}),
        createConnection: () => bounded(dialer.plain()),
        createSecureConnection: ((upgrade: number | ConnectionOptions) => {
          if (typeof upgrade !== "object" || upgrade.socket === undefined) return bounded(dialer.secure(tls))
          // After StartTLS, the response comes from the TLS socket, so the bytes of the plain socket no longer count.
          upgrade.socket.removeAllListeners("data")
          return bounded(startTls(upgrade.socket, upgrade))
        }) as typeof connectTls
      })
    ),
    (made) => Effect.ignore(Effect.tryPromise(() => made.unbind()))
  )
  const away = (error: unknown) => connectFailure(name, database, error)
  const failed = (error: unknown): BackendFailure =>
    error instanceof ResultCodeError
      ? {
        ...backendFailure("refused", `${name}: ${nameOf(error)}`),
        reported: { code: String(error.code), text: nameOf(error) }
      }
      : away(error)
  if (!secure && tls !== undefined) {
    yield* Effect.tryPromise({ try: () => client.startTLS({ ...tls }), catch: away })
  }
  const bound = (dn: string, password: string) =>
    Effect.tryPromise({
      try: () => ask(() => client.bind(dn, password)),
      catch: (error) => isNobody(error) ? nobody : failed(error)
    }).pipe(
      Effect.as(true),
      Effect.catch((failure) => failure === nobody ? Effect.succeed(false) : Effect.fail(failure))
    )
  return {
    // The library connects with the first request. Later requests need that connection.
    isOpen: () => client.isConnected,
    // [RFC 4513, 5.1.2] Some servers accept a name without a password as an anonymous bind.
    bind: (dn, password) => password === "" ? Effect.succeed(false) : bound(dn, password),
    bindNobody: bound("", ""),
    whoAmI: Effect.tryPromise({ try: () => ask(() => client.exop(whoAmI)), catch: failed }).pipe(
      Effect.map(({ value }) => value === undefined || value === "" ? undefined : value),
      Effect.catch((failure) => failure.kind === "refused" ? Effect.succeed(undefined) : Effect.fail(failure))
    ),
    search: ({ attributes, base, filter, scope }) =>
      Effect.tryPromise({
        try: () => ask(() => client.search(base, { scope, filter, attributes: [...attributes], sizeLimit: 2 })),
        catch: failed
      }).pipe(Effect.map(({ searchEntries }) => searchEntries))
  }
})

/** The most bytes in all responses to one request. Two entries with a few short attributes need far less. */
const maxResponse = 262_144

/** RFC 4532, section 2.1 */
const whoAmI = "1.3.6.1.4.1.4203.1.11.3"

/** A bind has failed because of the client. */
const nobody = "nobody"
const isNobody = (error: unknown): boolean => error instanceof ResultCodeError && refusals.has(error.code)

/**
 * The result codes of RFC 4511, section 4.1.9, that are about one client: constraintViolation (too many attempts),
 * noSuchObject, invalidDNSyntax, inappropriateAuthentication (the entry has no password), invalidCredentials,
 * insufficientAccessRights, unwillingToPerform (locked).
 */
const refusals: ReadonlySet<number> = new Set([19, 32, 34, 48, 49, 50, 53])

const nameOf = (error: ResultCodeError): string => `${error.name.replace(/Error$/, "")}: ${messageWithCauses(error)}`
