// The way to each database over TCP with TLS: the server's certificate is checked, or nobody is asked.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as net from "node:net"
import type { Backend } from "../../../src/access/backends/Backend.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { makeBackend } from "./makeBackend.ts"
import type { BackendSettings } from "../../../src/config/Settings.ts"
import { runtimeName } from "../../../src/base/platform/runtimeName.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { mariaDb, MysqlServer } from "../../support/MysqlServer.ts"
import { missingPostgres, PostgresServer } from "../../support/PostgresServer.ts"
import { missingRedis, RedisServer } from "../../support/RedisServer.ts"
import { freePort } from "../../support/freePort.ts"
import { host, made, names } from "./backendLog.ts"

const missing = opensslMissing ?? missingPostgres ?? mariaDb.missing ?? missingRedis
let mysqlServer: MysqlServer | undefined
const stops: Array<() => unknown> = []
let postgresUrl = ""
let mysqlUrl = ""
let redisUrl = ""

beforeAll(async () => {
  if (missing !== undefined) return
  const made = certificates()
  const files = { ca: made.file("ca.crt"), cert: made.file("server.crt"), key: made.file("server.key") }
  const port = await freePort()
  const starting = MysqlServer.start(mariaDb, files)
  const postgres = PostgresServer.start({ ...files, port })
  stops.push(() => postgres.stop())
  postgresUrl = `postgres://emqttd@localhost:${port}/postgres`
  const mysql = mysqlServer = await starting
  stops.push(() => mysql.stop())
  mysql.query("create user broker@'%' require ssl; create user either@'%'")
  mysqlUrl = `mysql://broker@localhost:${mysql.port}/`
  const redis = await RedisServer.start(files)
  stops.push(() => redis.stop())
  redis.command("SET", "pw:bob", "tls")
  redisUrl = `redis://localhost:${redis.port}/0`
  Object.assign(url, { postgres: postgresUrl, mysql: mysqlUrl, redis: redisUrl })
})
afterAll(async () => {
  for (const stop of stops) await stop()
})

const { auth_mysql, auth_postgres, auth_redis } = defaultSettings
/** The password that they find is how they were asked. */
const backends: ReadonlyArray<readonly [string, (change: Partial<BackendSettings>) => ReturnType<typeof makeBackend>]> =
  [
    ["postgres", (change) =>
      makeBackend("postgres", {
        ...auth_postgres,
        authQuery: "select version as password from pg_stat_ssl where pid = pg_backend_pid() and '%u' = 'bob'",
        url: postgresUrl,
        ...change
      }, host())],
    ["mysql", (change) =>
      makeBackend("mysql", {
        ...auth_mysql,
        authQuery:
          "select variable_value as password from information_schema.session_status where variable_name = 'Ssl_version' and '%u' = 'bob'",
        url: mysqlUrl,
        ...change
      }, host())],
    [
      "redis",
      (change) => makeBackend("redis", { ...auth_redis, authCmd: "GET pw:%u", url: redisUrl, ...change }, host())
    ]
  ]
const url: Record<string, string> = {}

/** Another way to the server on this port: the port on 127.0.0.2. */
const forwarded = (port: number | string, breaksTls?: "closes" | "alerts") =>
  Effect.map(
    Effect.acquireRelease(
      Effect.promise(() =>
        new Promise<net.Server>((resolve) => {
          const server = net.createServer((socket) => {
            const target = typeof port === "string" ? net.connect(port) : net.connect(port, "127.0.0.1")
            socket.on("data", (chunk: Buffer) => {
              // MySQL's request for TLS has 32 bytes. The alert is protocol_version.
              if (breaksTls === undefined || chunk.readUIntLE(0, 3) !== 32 || chunk[3] !== 1) return
              target.unpipe(socket)
              socket.end(Buffer.from(breaksTls === "alerts" ? "15030100020246" : "", "hex"))
            })
            for (const [from, to] of [[socket, target], [target, socket]] as const) {
              from.on("error", () => to.destroy()).pipe(to)
            }
          }).listen(0, "127.0.0.2", () => resolve(server))
        })
      ),
      (server) => Effect.sync(() => server.close())
    ),
    (server) => (server.address() as net.AddressInfo).port
  )

const asked = (backend: Backend) => Effect.map(backend.findUser(names), (user) => user?.password)

describe("TLS", () => {
  for (const [name, make] of backends) {
    it.live(`${name}: with the CA, or without looking, and not otherwise`, (context) => {
      context.skip(missing !== undefined, missing)
      if (missing !== undefined) return Effect.void
      return Effect.scoped(Effect.gen(function* () {
        const ask = (change: Partial<BackendSettings>) => Effect.flatMap(made(make({ tls: true, ...change })), asked)
        assert.match(String(yield* ask({ ca: certificates().file("ca.crt") })), /^(?:TLSv1|tls)/)
        assert.match(String(yield* ask({ tlsVerify: false })), /^(?:TLSv1|tls)/)
        const unknown = yield* Effect.flip(ask({}))
        assert.strictEqual(unknown.kind, "away")
        assert.match(unknown.message, new RegExp(`^${name}: .*(?:certificate|UnknownIssuer)`, "i"))
        // The same server by its address, which is in the certificate, and by one that is not.
        const at = (address: string, port: string) => url[name]?.replace(/localhost:\d+/, `${address}:${port}`) ?? ""
        const ca = certificates().file("ca.crt")
        const port = /localhost:(\d+)/.exec(url[name] ?? "")?.[1] ?? ""
        if (name === "mysql" && !runtimeName.startsWith("bun")) {
          assert.match((yield* Effect.flip(ask({ ca, url: at("127.0.0.1", port) }))).message, /needs the server's name/)
        } else assert.match(String(yield* ask({ ca, url: at("127.0.0.1", port) })), /^(?:TLSv1|tls)/)
        const elsewhere = at("127.0.0.2", String(yield* forwarded(Number(port))))
        assert.match(String(yield* ask({ ca, url: elsewhere, tlsVerify: false })), /^(?:TLSv1|tls)/)
        assert.strictEqual((yield* Effect.flip(ask({ ca, url: elsewhere }))).kind, "away")
        const byUrl = (query: string) => ask({ tls: false, url: `${elsewhere}?${query}` })
        assert.match(String(yield* byUrl(`ssl-mode=VERIFY_CA&ssl-ca=${ca}`)), /^(?:TLSv1|tls)/)
        const stranger = yield* Effect.flip(
          byUrl(`sslmode=verify-ca&sslrootcert=${certificates().file("stranger.crt")}`)
        )
        assert.include(stranger.message, `sslrootcert=FILE in auth_${name}.url`)
        const noFile = yield* Effect.flip(ask({ ca: "/nowhere/ca.crt" }))
        assert.strictEqual(noFile.message, `${name}: auth_${name}.ca: /nowhere/ca.crt cannot be read`)
      }))
    })
  }
})

describe.skipIf(missing !== undefined)("without settings for TLS", () => {
  const [, ofMysql] = backends.find(([name]) => name === "mysql") ?? []
  const askMysql = (change: Partial<BackendSettings>) =>
    ofMysql === undefined ? Effect.die("no MySQL") : Effect.flatMap(made(ofMysql(change)), asked)

  for (const [name, make] of backends.slice(0, 2)) {
    it.live(`${name} uses TLS if the server offers it, and requires it with a CA`, () =>
      Effect.gen(function* () {
        assert.match(String(yield* Effect.flatMap(made(make({})), asked)), /^TLSv1/)
        const falseServer = made(make({ ca: certificates().file("stranger.crt") }))
        assert.strictEqual((yield* Effect.flip(Effect.flatMap(falseServer, asked))).kind, "away")
      }))
  }

  it.live("mysql breaks off no handshake with a server without TLS", () =>
    Effect.gen(function* () {
      const server = yield* Effect.acquireRelease(
        Effect.promise(() => MysqlServer.start(mariaDb)),
        (one) => Effect.promise(() => one.stop())
      )
      const plainUrl = `mysql://root@127.0.0.2:${yield* forwarded(server.socket)}/`
      const aborted = () => server.query("show global status like 'Aborted_connects'")
      const before = aborted()
      assert.strictEqual(yield* askMysql({ url: plainUrl }), "")
      assert.strictEqual(aborted(), before)
      assert.strictEqual((yield* Effect.flip(askMysql({ url: `${plainUrl}?sslmode=no-verify` }))).kind, "away")
    }))

  for (const how of ["alerts", "closes"] as const) {
    it.live(`mysql goes on without TLS if the server ${how} in the handshake`, () =>
      Effect.gen(function* () {
        const oldUrl = `mysql://either@127.0.0.2:${yield* forwarded(mysqlServer?.port ?? 0, how)}/`
        assert.strictEqual(yield* askMysql({ url: oldUrl }), "")
        assert.strictEqual((yield* Effect.flip(askMysql({ url: `${oldUrl}?sslmode=no-verify` }))).kind, "away")
      }))
  }
})
