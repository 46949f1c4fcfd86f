// One connection to Redis or Valkey. This file is loaded only if such a server is used. After an error that Redis
// reports, the connection is still usable. All other failures count as "away".
import { createClient, ErrorReply } from "@redis/client"
import { Effect, type Scope } from "effect"
import { messageWithCauses } from "../../base/std/errors.ts"
import { type BackendFailure, backendFailure } from "./Backend.ts"
import type { DatabaseConnection } from "./ConnectionPool.ts"
import { backendDialer, connectFailure, type ReachSettings, readDatabase } from "./transport.ts"

export interface RedisConnection extends DatabaseConnection {
  readonly command: (words: ReadonlyArray<string | Buffer>) => Effect.Effect<unknown, BackendFailure>
}

/** Redis is starting, has lost its master, or is blocked by a script. */
const cannotServe: ReadonlySet<string> = new Set(["LOADING", "MASTERDOWN", "CLUSTERDOWN", "BUSY", "TRYAGAIN"])

/** redis://user@host:6379/0, or ?socket=/run/redis/redis.sock for a socket file */
export const openRedis = Effect.fnUntraced(function* (
  name: string,
  settings: ReachSettings
): Effect.fn.Return<RedisConnection, BackendFailure, Scope.Scope> {
  const { password, timeoutMillis } = settings
  const database = yield* readDatabase("redis", name, settings)
  const { dialer: { target }, tls } = yield* backendDialer(name, database)
  const common = { connectTimeout: timeoutMillis, reconnectStrategy: false } as const
  const client = yield* Effect.acquireRelease(
    Effect.sync(() => {
      const made = createClient({
        socket: "path" in target
          ? { ...common, ...target, tls: false }
          : tls === undefined
          ? { ...common, ...target }
          : { ...common, ...target, ...tls, tls: true },
        ...(database.user === "" ? {} : { username: database.user }),
        ...(password === "" ? {} : { password }),
        database: Number(database.database),
        RESP: 2,
        disableOfflineQueue: true
      })
      // Without this handler, an idle connection that ends would end the process.
      made.on("error", () => {})
      return made
    }),
    (made) => Effect.sync(() => made.isOpen && made.destroy())
  )
  const failed = (error: unknown): BackendFailure => {
    const text = messageWithCauses(error)
    if (!(error instanceof ErrorReply)) return backendFailure("away", `${name}: ${text}`)
    // The first word of an error is its code.
    const [code = ""] = text.split(" ", 1)
    return {
      ...backendFailure(cannotServe.has(code) ? "away" : "refused", `${name}: ${text}`),
      reported: { code, text }
    }
  }
  yield* Effect.tryPromise({
    try: () => client.connect(),
    catch: (error) => connectFailure(name, database, error)
  })
  return {
    isOpen: () => client.isReady,
    command: (words) => Effect.tryPromise({ try: () => client.sendCommand(words), catch: failed })
  }
})
