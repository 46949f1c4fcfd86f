// Two requests behind buttons of the forms: the undo of a revision, and the creation of a table in a real PostgreSQL.
import { afterAll, assert, beforeAll, describe, it, onTestFinished } from "@effect/vitest"
import { Record } from "effect"
import { splitPassword } from "../../src/features/messageRules/dashboard/splitPassword.ts"
import { adminCall } from "../support/adminCall.ts"
import { Relay } from "../support/Relay.ts"
import { fromToml } from "../support/fromToml.ts"
import { type HttpBroker, startHttpBroker } from "../support/httpBroker.ts"
import { missingPostgres, PostgresDatabase } from "../support/PostgresServer.ts"
import { sinkDeclarations } from "../support/sinkDefaults.ts"

let broker: HttpBroker
beforeAll(async () => void (broker = await startHttpBroker(fromToml(""))))
afterAll(() => broker.stop())

const patch = (change: object) => adminCall(broker, "PATCH", "/api/v1/config/", change)
const store = async (set: object): Promise<number> => (await patch({ set })).body.revision

describe("an undo", () => {
  it("restores a former value, and keeps later changes of other keys", async () => {
    await store({ "queue.capacity": 5 })
    const undo = await store({ "queue.capacity": 6 })
    await store({ "queue.store_qos0": false })
    assert.deepStrictEqual((await patch({ undo })).body.difference, [{ key: "queue.capacity", before: 6, after: 5 }])
  })

  it("is refused after a later change of the same key", async () => {
    const undo = await store({ "queue.capacity": 7 })
    await store({ "queue.capacity": 8 })
    const { body, status } = await patch({ undo })
    assert.deepStrictEqual([status, body.faults.map(({ key }) => key)], [409, ["queue.capacity"]])
  })

  it("does not give a later password to an earlier address", async () => {
    await store({ "sinks.a": { type: "redis", url: "redis://127.0.0.1/1" } })
    const undo = await store({ "sinks.a.url": "redis://127.0.0.1/2" })
    await store({ "sinks.a.password": "later" })
    assert.strictEqual((await patch({ undo })).status, 409)
  })
})

it.skipIf(missingPostgres !== undefined)("creates a table once, with quoted names and within the limits", async () => {
  const database = PostgresDatabase.create()
  const relay = await Relay.start(database.socket)
  onTestFinished(() => relay.close())
  const sink = { "sinks.db": { type: "postgres", url: `postgres://emqttd@${relay.host}/${database.name}` } }
  const draft = { name: "db", set: sink, table: "my-data", columns: [{ name: "order", type: "jsonb" }] }
  const create = (more: object = {}) => adminCall(broker, "POST", "/api/v1/trials/create-table", { ...draft, ...more })
  const columns = () =>
    database.query("SELECT column_name, data_type FROM information_schema.columns WHERE table_name = 'my-data'")
  for (
    const wrong of [{ table: 'a"b' }, { columns: [{ name: 'a"b', type: "text" }] }, {
      columns: [{ name: "a", type: "text, b text" }]
    }]
  ) {
    assert.strictEqual((await create(wrong)).status, 400)
  }
  // A name is checked when the broker connects.
  const url = sink["sinks.db"].url.replace("127.0.0.1", "localhost")
  const closed = await startHttpBroker(fromToml(`outbound.deny = ["127.0.0.0/8", "::1"]`))
  onTestFinished(() => closed.stop())
  const set = { "sinks.db": { type: "postgres", url } }
  const denied = await adminCall(closed, "POST", "/api/v1/trials/create-table", { ...draft, set })
  assert.match(denied.body.message, /outbound/)
  assert.strictEqual(columns(), "")
  assert.strictEqual((await create()).status, 204)
  assert.strictEqual(columns(), "order|jsonb")
  assert.include((await create()).body.message, "the table exists already")
})

it("splits the password from the URL of a database, and leaves other URLs alone", () => {
  const forms = Record.map(sinkDeclarations, ({ form }) => ({ ...form, hasTables: false }))
  const split = (url: string) => Object.values(splitPassword(url, forms) ?? {}).join(" ")
  assert.strictEqual(split(" postgresql://a:p%40s@h:5/d?x=a@b\n"), "postgres postgresql://a@h:5/d?x=a@b p@s")
  assert.strictEqual(split("mysql://a:p/%@h/d"), "mysql mysql://a@h/d p/%")
  for (const password of ["p@ss/word", "p/ss@word", "p@s?s@w/o", "@/"]) {
    assert.strictEqual(split(`postgres://a:${password}@h/d?x=a@b`), `postgres postgres://a@h/d?x=a@b ${password}`)
  }
  assert.strictEqual(split("rediss://:p@h"), "redis rediss://h p")
  for (const url of ["postgres://a@h:5/d", "postgres://a@h:5/d?x=a@b", "https://a:p@h/"]) {
    assert.strictEqual(split(url), "")
  }
})
