// What PostgreSQL has of its own: messages in the language of the server, and columns of other types than text.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeBackend } from "./makeBackend.ts"
import { missingPostgres, PostgresServer } from "../../support/PostgresServer.ts"
import { host, made, names, sqlSettings } from "./backendLog.ts"

const id = "0a1b2c3d-0000-4000-8000-00000000000f"
let server: PostgresServer | undefined
const { LANGUAGE: language } = process.env

beforeAll(() => {
  if (missingPostgres !== undefined) return
  // The server takes it over at each start.
  process.env["LANGUAGE"] = "de"
  server = PostgresServer.start()
  for (
    const sql of [
      "alter system set lc_messages = 'C.UTF-8'",
      "select pg_reload_conf()",
      "create extension citext",
      "create table typed (name citext, device uuid, number integer, password text)",
      "create table padded (name char(20), device char(20), password text)",
      "insert into padded values ('bob', 'c1', 'secret')",
      `insert into typed values ('bob', '${id}', 7, 'secret')`
    ]
  ) server.query(sql)
})
afterAll(() => {
  server?.stop()
  // Files share a process. Without this, the servers of later files speak German too.
  if (language === undefined) delete process.env["LANGUAGE"]
  else process.env["LANGUAGE"] = language
})

const test = (
  title: string,
  run: (server: PostgresServer) => Effect.Effect<void, unknown, import("effect").Scope.Scope>
) =>
  it.live(title, (context) => {
    context.skip(missingPostgres !== undefined, missingPostgres)
    return server === undefined ? Effect.void : Effect.scoped(run(server))
  })

const backend = ({ url }: PostgresServer, authQuery: string) =>
  made(
    makeBackend("postgres", { ...sqlSettings, authQuery, url: url.call(server, "x").replace("&schema=x", "") }, host())
  )

describe("postgres", () => {
  test("connections that a server ends are replaced, whatever language it speaks", (running) =>
    Effect.gen(function* () {
      const asked = yield* backend(running, "select password from typed where name = '%u'")
      assert.strictEqual((yield* asked.findUser(names))?.password, "secret")
      // A new connection is opened and asked, so that the idle one has read by then why it ends.
      const meanwhile = Effect.flatMap(
        backend(running, "select password from typed where name = '%u'"),
        (other) => other.findUser(names)
      )
      running.query("select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'emqttd'")
      yield* meanwhile
      assert.strictEqual((yield* asked.findUser(names))?.password, "secret")
      running.pause()
      running.resume()
      yield* meanwhile
      assert.strictEqual((yield* asked.findUser(names))?.password, "secret")
      const noTable = yield* backend(running, "select password from nowhere where name = '%u'")
      const failure = yield* Effect.flip(noTable.findUser(names))
      assert.strictEqual(failure.kind, "refused")
      // Without its translations the server speaks English, and the test says less.
      if (!failure.message.includes("existiert nicht")) console.log(`not German: ${failure.message}`)
    }))

  test("a parameter has the type of its column: citext, uuid, integer; a name that cannot be one finds nobody", (running) =>
    Effect.gen(function* () {
      const byName = yield* backend(running, "select password from typed where name = '%u'")
      assert.strictEqual((yield* byName.findUser({ ...names, userName: "BOB" }))?.userName, "bob")
      for (const [column, value] of [["device", id], ["number", "7"]] as const) {
        const byDevice = yield* backend(running, `select password from typed where ${column} = '%c'`)
        assert.strictEqual((yield* byDevice.findUser({ ...names, clientId: value }))?.password, "secret")
        for (const clientId of ["c1", "99999999999999", ""]) {
          assert.isUndefined(yield* byDevice.findUser({ ...names, clientId }), `${column} = ${clientId}`)
        }
        const either = yield* backend(running, `select password from typed where ${column} = '%c' or name = '%u'`)
        assert.strictEqual((yield* either.findUser(names))?.password, "secret")
      }
      const built = yield* backend(running, "select password from typed where name = concat('%u', '')")
      assert.strictEqual((yield* built.findUser(names))?.password, "secret")
    }))

  test("a column of fixed length adds no spaces to a name, and takes none for another one", (running) =>
    Effect.gen(function* () {
      const asked = yield* backend(running, "select password from padded where name = '%u' and device = '%c'")
      for (const userName of ["bob", "bob  ", "bob".padEnd(20)]) {
        const found = yield* asked.findUser({ ...names, userName, clientId: "c1" })
        assert.deepStrictEqual([found?.userName, found?.clientId], ["bob", "c1"], JSON.stringify(userName))
      }
    }))
})
