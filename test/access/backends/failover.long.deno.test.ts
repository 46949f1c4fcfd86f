// After a silent failover, the kept connections to a back end are dead and new ones work. No login may fail.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { assert, describe, it } from "@effect/vitest"
import { Effect, type FileSystem, type Scope } from "effect"
import { HttpClientRequest } from "effect/http"
import { join } from "node:path"
import { openLdap } from "../../../src/access/authenticators/ldap/openLdap.ts"
import { BackendPool } from "../../../src/access/backends/ConnectionPool.ts"
import { makeHttpBackend } from "../../../src/access/http/HttpBackend.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { mariaDb, MysqlServer } from "../../support/MysqlServer.ts"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { missingRedis, RedisServer } from "../../support/RedisServer.ts"
import { type Place, Relay } from "../../support/Relay.ts"
import { adminName, adminPassword, missingSlapd, SlapdServer } from "../../support/SlapdServer.ts"
import { TestServer } from "../http/TestServer.ts"
import { host, names, withoutTls } from "./backendLog.ts"
import { makeBackend } from "./makeBackend.ts"

const pool = { poolSize: 8, timeoutMillis: 20_000 }
const authQuery = "select 'secret' as password"

type Step<A> = Effect.Effect<A, unknown, Scope.Scope | FileSystem.FileSystem>

const started = <S extends { stop(): Promise<void> }>(start: () => Promise<S>) =>
  Effect.acquireRelease(Effect.promise(start), (server) => Effect.promise(() => server.stop()))

/** `open` returns a request that gives true. */
const survives = (server: Step<Place>, open: (address: string) => Step<Effect.Effect<boolean, unknown>>) =>
  Effect.gen(function* () {
    const target = yield* server
    const relay = yield* Effect.promise(() => Relay.start(target, { delayMillis: 20 }))
    const ask = yield* open(relay.host)
    yield* Effect.addFinalizer(() => Effect.sync(() => relay.close()))
    for (const concurrency of [1, 4, 16]) {
      yield* Effect.all(Array(16).fill(ask), { concurrency: 16 })
      relay.cut()
      assert.deepStrictEqual(yield* Effect.all(Array(16).fill(ask), { concurrency }), Array(16).fill(true))
    }
    assert.isAbove(relay.connections, 3 * 4)
  }).pipe(Effect.scoped, Effect.provide(NodeFileSystem.layer), Effect.runPromise)

describe("after a silent failover, each request gets its response", () => {
  it.skipIf(missingPostgres !== undefined)("from PostgreSQL", () => {
    const { directory, name } = PostgresDatabase.create()
    return survives(Effect.succeed(join(directory, ".s.PGSQL.5432")), (address) => {
      const settings = {
        ...defaultSettings.auth_postgres,
        ...pool,
        authQuery,
        url: `postgres://emqttd@${address}/${name}`
      }
      return Effect.map(
        makeBackend("postgres", settings, host()),
        (backend) => Effect.map(backend.findUser(names), (user) => user?.password === "secret")
      )
    })
  })

  it.skipIf(mariaDb.missing !== undefined)(
    "from MariaDB",
    () =>
      survives(Effect.map(started(() => MysqlServer.start(mariaDb)), ({ socket }) => socket), (address) => {
        const settings = { ...defaultSettings.auth_mysql, ...pool, authQuery, url: `mysql://root@${address}/emqttd` }
        return Effect.map(
          makeBackend("mysql", settings, host()),
          (backend) => Effect.map(backend.findUser(names), (user) => user?.password === "secret")
        )
      })
  )

  it.skipIf(missingRedis !== undefined)(
    "from Redis",
    () =>
      survives(Effect.map(started(() => RedisServer.start()), ({ socket }) => socket), (address) =>
        Effect.map(
          makeBackend("redis", { ...defaultSettings.auth_redis, ...pool, url: `redis://${address}` }, host()),
          (backend) => Effect.map(backend.findUser(names), (user) => user === undefined)
        ))
  )

  it.skipIf(missingSlapd !== undefined)("from LDAP", () =>
    survives(
      Effect.map(started(() => SlapdServer.start("")), ({ socket }) => socket),
      Effect.fnUntraced(function* (address) {
        const settings = { ...defaultSettings.auth_ldap, ...pool, ...withoutTls, url: `ldap://${address}` }
        const connections = new BackendPool({ name: "ldap", settings, open: openLdap("ldap", settings), host: host() })
        yield* Effect.addFinalizer(() => connections.close)
        return connections.use(({ bind }) => bind(adminName, adminPassword))
      })
    ))

  it("from a web service", () =>
    survives(Effect.map(TestServer.start(), ({ url }) => Number(new URL(url).port)), (address) =>
      Effect.map(
        makeHttpBackend({ ...defaultSettings.auth_http, ...pool }, host()),
        (backend) =>
          Effect.map(backend.send(HttpClientRequest.get(`http://${address}/`)), ({ status }) => status === 200)
      )))
})
