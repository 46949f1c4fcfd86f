// The stores of a node's workers, with real processes: the commands of `emqttd store` cover all of them, and a start with
// another number of workers loses nothing.
import { assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as fs from "node:fs"
import { join } from "node:path"
import { Message } from "../../src/mqtt/Message.ts"
import { derivedSchemaOf } from "../../src/store/postgres/cluster/clusterSchema.ts"
import { openSqlite } from "../../src/store/sqlite/SqliteEngine.ts"
import { contentOf } from "../../src/store/storedMessage.ts"
import { run } from "../cli/EmqttdProcess.ts"
import { changes } from "../store/rows.ts"
import { skipUnless } from "../support/applicable.ts"
import { eventually } from "../support/eventually.ts"
import { freePort } from "../support/freePort.ts"
import { missingPostgres, PostgresDatabase } from "../support/PostgresServer.ts"
import { releaseOnly } from "../support/releaseCheck.ts"
import { TestClient } from "../support/TestClient.ts"
import { connectDevice, devices, putToSleep, sendToAll, StoredNode, twoNodes, wakeAll } from "./StoredNode.ts"
import { deadLetterKind } from "../../src/store/StoredState.ts"

let database: PostgresDatabase | undefined
beforeAll(() => void (missingPostgres === undefined && (database = PostgresDatabase.create())))

const inPostgres = (schema: string) => ["--set", "store.engine=postgres", "--set", `store.url=${database?.url(schema)}`]

const sessionsOfWorkers = async (node: StoredNode): Promise<ReadonlyArray<number>> => {
  const { sessions, workers = [{ sessions }] } = JSON.parse(await node.succeeds("store", "stats", "--json"))
  assert.strictEqual(sessions, devices.length)
  return workers.map((worker: { sessions: number }) => worker.sessions)
}

const fill = async (node: StoredNode, workers: number, executable?: string): Promise<void> => {
  await node.start(workers, executable)
  await putToSleep(node.port)
  await sendToAll(node.port, "first")
}

describe("the stores of workers", () => {
  it("are all in a backup of the running node, which restores under another name and without workers", async () => {
    using node = await StoredNode.make()
    using other = await StoredNode.make("--node-name", "other@test")
    const file = join(node.directory, "backup.sqlite")
    await fill(node, 2)
    assert.match(await node.succeeds("store", "backup", file), /the stores of 2 workers/)
    assert.lengthOf((await node.succeeds("store", "check")).match(/^ok: /gm) ?? [], 2)
    assert.match((await node.run("store", "restore", file)).stderr, /another emqttd uses this store/)
    await node.stop()
    await other.succeeds("store", "restore", file)
    assert.lengthOf(await sessionsOfWorkers(other), 2)
    await other.start(2)
    // A node that still waited for the former names would refuse this client.
    const { client, reasonCode } = await connectDevice(other.port, "newcomer")
    assert.strictEqual(reasonCode, 0)
    await client.disconnect({ properties: { sessionExpiryInterval: 0 } })
    await other.stop()
    await other.start(1)
    await wakeAll(other.port, ["first"])
    assert.lengthOf(await sessionsOfWorkers(other), 1)
  })

  it("are all in an export, and PostgreSQL takes them over from surplus workers", async (context) => {
    context.skip(missingPostgres !== undefined, missingPostgres)
    using node = await StoredNode.make(...inPostgres("three"))
    using other = await StoredNode.make()
    const file = join(node.directory, "export.ndjson")
    await fill(node, 3)
    await node.succeeds("store", "export", file)
    await node.stop()
    await other.succeeds("store", "import", file)
    assert.deepStrictEqual(await sessionsOfWorkers(other), await sessionsOfWorkers(node))
    await node.start(2)
    await wakeAll(node.port, ["first"])
    // The former worker of a session deletes its copy at the end of the move.
    const stats = async () => JSON.parse(await node.succeeds("store", "stats", "--json"))
    await eventually("all moves have ended", async () => (await stats()).sessions === devices.length)
    assert.lengthOf(await sessionsOfWorkers(node), 2)
  })

  it("get their owners from an import into a shared database", async (context) => {
    context.skip(missingPostgres !== undefined, missingPostgres)
    using node = await StoredNode.make()
    const listen = `127.0.0.1:${await freePort()}`
    using shared = await StoredNode.make(
      ...inPostgres("unused"),
      "--set",
      "cluster.ownership=database",
      "--cluster-listen",
      listen
    )
    const file = join(node.directory, "export.ndjson")
    await Promise.all([fill(node, 1), shared.start(1)])
    await node.succeeds("store", "export", file)
    await shared.stop()
    // The member has reached its last stage, so its next start enters no session. Its store has to be empty again.
    const schema = derivedSchemaOf("emqttd", `emqttd@${listen}`)
    database?.query(`DELETE FROM ${schema}.log; DELETE FROM ${schema}.record`)
    await shared.succeeds("store", "import", file)
    assert.lengthOf(await sessionsOfWorkers(shared), 1)
    await shared.start(1)
    await wakeAll(shared.port, ["first"])
  })

  it("lose and repeat nothing if the take-over is killed, and the node can grow again", releaseOnly, async () => {
    using node = await StoredNode.make("--node-name", "n@test")
    const delayed = async () => JSON.parse(await node.succeeds("ctl", "delayed", "list", "--json")).delayed
    await fill(node, 3)
    for (const device of devices) {
      const client = await (await TestClient.open(node.port, 5)).connect()
      await client.publish(`$delayed/3600/later/${device}`, "", { qos: 2 })
      client.drop()
    }
    await node.stop()
    const refused = { kind: deadLetterKind, key: "rule/1", value: Uint8Array.of(1) }
    const fields = { payload: Buffer.from("x"), qos: 0, retain: true, publisher: "", properties: null } as const
    const message = contentOf(Message.make({ ...fields, topic: "only/there", now: Date.now() }))
    const retained = { topic: "only/there", message }
    const third = openSqlite({ file: join(node.data, "worker-3", "store.sqlite"), durability: "fsync", log: () => {} })
    const fillThird = Effect.flatMap(
      third,
      (engine) => engine.commit(changes({ records: [refused], retained: [retained] }), Date.now())
    )
    await Effect.runPromise(Effect.scoped(fillThird))
    for (const moment of [/cluster: leaving/, /sessions handed over/]) {
      await node.launch(2).told(moment)
      await node.stop("SIGKILL")
    }
    await node.start(2)
    assert.deepStrictEqual(await node.members(), ["n-1@test alive self", "n-2@test alive self"])
    assert.lengthOf(await delayed(), devices.length)
    assert.strictEqual(
      await node.succeeds("ctl", "delayed", "cancel", "--topic", "later/#"),
      "cancelled messages: 24\n"
    )
    await sendToAll(node.port, "second")
    await node.stop()
    const exported = await run(["store", "export", "--data", node.data, ...node.args])
    assert.strictEqual(exported.code, 0, exported.stderr)
    assert.include(exported.stdout, `"kind":"${deadLetterKind}","key":"rule/1"`)
    await node.start(3)
    await wakeAll(node.port, ["first", "second"])
    const client = await (await TestClient.open(node.port, 5)).connect()
    await client.subscribe("only/there")
    await client.receive("publish", { topic: "only/there", retain: true })
    client.drop()
  })

  it("get the messages that another node has kept for their former names", async () => {
    const nodes = await twoNodes()
    using a = nodes[0], b = nodes[1]
    await Promise.all([fill(a, 1), b.start(1)])
    await b.linked(2)
    await sendToAll(b.port, "second")
    const payloads = ["first", "second"]
    for (const [workers, members] of [[2, ["a-1@test", "a-2@test"]], [1, ["a@test"]]] as const) {
      await a.stop()
      payloads.push(`before ${workers}`)
      await sendToAll(b.port, `before ${workers}`)
      await a.start(workers)
      await b.linked(workers + 1)
      assert.deepStrictEqual(await b.members(), [...members.map((name) => `${name} alive up`), "b@test alive self"])
    }
    await wakeAll(a.port, payloads)
    // This fails if a store still names a former member.
    await a.succeeds("ctl", "cluster", "backup", join(a.directory, "backup"))
  })

  it("stay if the disk gets full during the take-over, and the start ends with exit code 74", async () => {
    using node = await StoredNode.make()
    await fill(node, 2)
    const large = "x".repeat(200_000)
    await sendToAll(node.port, large)
    await node.stop()
    // No file may grow beyond 1 MiB.
    const within = ["sh", "-c", `trap "" XFSZ; ulimit -f 2048; exec "$@"`, "sh"]
    const { code, stderr } = await node.launch(1, undefined, within).ended
    assert.strictEqual(code, 74)
    assert.include(stderr, "the stores of former workers cannot be taken over")
    await node.start(1)
    await wakeAll(node.port, ["first", large])
  })

  it("stay if the other workers have no room for their sessions", async () => {
    using node = await StoredNode.make()
    await fill(node, 2)
    await node.stop()
    node.args = ["--set", "session.max_sessions=1"]
    await node.start(1)
    assert.match(node.log, /level=warning msg="workers: the store of a former worker still has data.*max_sessions/)
    await node.stop()
    node.args = []
    await node.start(1)
    await wakeAll(node.port, ["first"])
  })

  it("of the released commit are taken over, and its backups restore one by one", async (context) => {
    const former = process.env["FORMER"]
    skipUnless(context, former !== undefined && fs.existsSync(former), "FORMER names no executable")
    using node = await StoredNode.make()
    await fill(node, 2, former)
    await node.stop()
    const directories = [join(node.data, "worker-2"), node.data]
    const fileOf = (at: number) => join(node.directory, `${at}.sqlite`)
    for (const [at, data] of directories.entries()) {
      assert.strictEqual((await run(["store", "backup", fileOf(at), "--data", data], { executable: former })).code, 0)
    }
    fs.rmSync(node.data, { recursive: true })
    for (const [at, data] of directories.entries()) {
      assert.strictEqual((await run(["store", "restore", fileOf(at), "--data", data])).code, 0)
    }
    await node.start(1)
    await wakeAll(node.port, ["first"])
  })
})
