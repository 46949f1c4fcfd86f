// `emqttd store move` with real processes: interruptions and the mistakes of an operator. The case "move" of
// `make test-failover` moves a cluster under load.
import { assert, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import { join } from "node:path"
import { eventually } from "../support/eventually.ts"
import { missingPostgres, PostgresDatabase } from "../support/PostgresServer.ts"
import { releaseOnly } from "../support/releaseCheck.ts"
import { TestClient } from "../support/TestClient.ts"
import { putToSleep, sendToAll, StoredNode, twoNodes, wakeAll } from "./StoredNode.ts"

const at = (url: string) => ["--set", `store.url=${url}`]
const schemasIn = (database: PostgresDatabase) =>
  database.query("SELECT string_agg(nspname, ' ') FROM pg_namespace WHERE nspname LIKE 'emqttd%'")

const fill = async (node: StoredNode, ...payloads: ReadonlyArray<string>): Promise<void> => {
  await putToSleep(node.port)
  for (const payload of payloads) await sendToAll(node.port, payload)
}

const refusesMove = async (node: StoredNode, reason: string, ...args: ReadonlyArray<string>): Promise<void> => {
  const own = node.args
  node.args = [...own, ...args]
  const { code, stderr } = await node.run("store", "move")
  node.args = own
  assert.include(stderr, reason)
  assert.notStrictEqual(code, 0)
}

/** Neither the check nor the start accepts these arguments. */
const refusesStart = async (node: StoredNode, args: ReadonlyArray<string>, reason: string): Promise<void> => {
  const own = node.args
  node.args = args
  for (const { code, stderr } of [await node.run("check"), await node.launch(1).ended]) {
    assert.include(stderr, reason)
    assert.notStrictEqual(code, 0)
  }
  node.args = own
}

const engineOf = async (node: StoredNode): Promise<string> =>
  JSON.parse(await node.succeeds("store", "stats", "--json")).store.split(" ")[0]

describe.skipIf(missingPostgres !== undefined)(`store move ${missingPostgres ?? ""}`, () => {
  it("moves a single node, whatever settings it is started with on the way", releaseOnly, async () => {
    const [database, other] = [PostgresDatabase.create(), PostgresDatabase.create()]
    using node = await StoredNode.make()
    await node.start(1)
    await fill(node, "first")
    const binary = Buffer.from(Array.from({ length: 300_000 }, (_, index) => index % 256))
    await (await (await TestClient.open(node.port, 5)).connect()).publish("kept", binary, { qos: 1, retain: true })
    await refusesMove(node, "set store.url")
    node.args = at(database.sharedUrl)
    await refusesMove(node, "does not exist", ...at(database.sharedUrl.replace("test_", "typo_")))
    await refusesMove(node, "store.max_size", "--set", "store.max_size=1GiB")
    assert.include(await node.succeeds("store", "move", "--dry-run"), "24 sessions, 24 queued and 1 retained")
    assert.deepStrictEqual([schemasIn(database), fs.existsSync(join(node.data, "store.move"))], ["", false])
    await node.stop()
    await refusesStart(node, [...node.args, "--set", "store.engine=postgres"], "run emqttd store move")

    for (let times = 0; times < 2; times++) await node.succeeds("store", "move")
    const planned = join(node.directory, "planned")
    fs.cpSync(node.data, planned, { recursive: true })
    node.args = at(other.sharedUrl)
    await node.start(1)
    assert.match(node.log, /move to PostgreSQL has failed.*no longer lead to/)
    await sendToAll(node.port, "second")
    await node.stop()
    node.args = at(database.sharedUrl)
    await node.start(1)
    await sendToAll(node.port, "third")
    assert.include(await node.succeeds("store", "move"), "already moved")
    await node.stop()

    await refusesStart(node, [], "the store has moved")
    await refusesStart(node, at(other.sharedUrl), "Correct store.url")
    using restored = await StoredNode.make(...node.args)
    fs.renameSync(planned, restored.data)
    assert.include((await restored.launch(1).ended).stderr, "already has a store with data")
    assert.strictEqual(schemasIn(other), "")

    await node.start(1)
    assert.strictEqual(await engineOf(node), "postgres")
    await wakeAll(node.port, ["first", "second", "third"])
    const client = await (await TestClient.open(node.port, 5)).connect()
    await client.subscribe("kept")
    assert.isTrue(binary.equals((await client.receive("publish")).payload as Buffer))
    client.drop()
  })

  it("moves workers, and goes on after a kill or a failure at each step", releaseOnly, async () => {
    const database = PostgresDatabase.create()
    using node = await StoredNode.make()
    const payloads = ["first", "x".repeat(500_000), "last"]
    await node.start(2)
    await fill(node, ...payloads)
    node.args = at(database.sharedUrl)
    await refusesMove(node, "a former worker")
    await node.succeeds("store", "move", "--workers", "2")
    await node.stop("SIGKILL")
    await eventually("the workers have ended", async () => (await node.run("ctl", "status")).code === 69)
    // The second worker cannot create its schema, so the move is unfinished even if a kill comes late.
    database.query(
      "CREATE FUNCTION hinder() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN " +
        "IF EXISTS (SELECT FROM pg_namespace WHERE nspname LIKE '%emqttd\\_2%') THEN RAISE disk_full; END IF; END $$; " +
        "CREATE EVENT TRIGGER hinder ON ddl_command_end EXECUTE FUNCTION hinder()"
    )
    for (const moment of [/store: copying/, /store: copied/]) {
      await node.launch(2).told(moment)
      await node.stop("SIGKILL")
    }
    database.query("DROP FUNCTION hinder CASCADE")
    // The database is full in the middle of a copy.
    const schema = schemasIn(database).split(" ").find((one) => one.includes("emqttd_1"))
    database.query(
      "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE disk_full; END $$; " +
        `CREATE TRIGGER refuse BEFORE INSERT ON ${schema}.log FOR EACH ROW ` +
        "WHEN (length(new.body) > 100000) EXECUTE FUNCTION refuse()"
    )
    await node.start(2)
    assert.strictEqual(await engineOf(node), "sqlite")
    await sendToAll(node.port, "between")
    await node.stop()
    database.query("DROP FUNCTION refuse CASCADE")
    // The second SQLite store cannot be renamed.
    const obstacle = join(node.data, "worker-2", "store.sqlite.moved")
    fs.mkdirSync(join(obstacle, "folder"), { recursive: true })
    assert.strictEqual((await node.launch(2).ended).code, 74)
    await refusesStart(node, [], "the store has moved")
    fs.rmSync(obstacle, { recursive: true })
    await node.launch(2).told(/new member in the database/)
    await node.stop("SIGKILL")

    await node.start(2)
    const status = async () => JSON.parse(await node.succeeds("ctl", "cluster", "status", "--json"))
    await eventually("the database decides", async () => (await status()).ownership === "database")
    await wakeAll(node.port, [...payloads, "between"])
  })

  it("moves a cluster node by node, and leaves no replica and no false alert", async () => {
    const database = PostgresDatabase.create()
    const nodes = await twoNodes("--set", "cluster.max_backoff=500ms")
    using a = nodes[0], b = nodes[1]
    const replicas = () => nodes.flatMap(({ data }) => fs.globSync("replicas/*", { cwd: data }))
    await Promise.all(nodes.map((node) => node.start(1)))
    await b.linked(2)
    await fill(a, "first")
    await eventually("each store has a replica", () => replicas().length === 2)
    for (const node of nodes) {
      const spelledOut = node === b ? ["--set", "store.engine=postgres", "--set", "cluster.ownership=database"] : []
      node.args = [...node.args, ...at(database.sharedUrl), ...spelledOut]
      if (node === b) {
        await refusesMove(b, "another database than that of a@test", ...at(PostgresDatabase.create().sharedUrl))
      }
      await refusesMove(node, "settings with which the node has last started", "--workers", "2")
      await eventually("the version has risen", async () => (await node.run("store", "move")).code === 0)
      await node.stop()
      await sendToAll((node === a ? b : a).port, `without ${node.port}`)
      await node.start(1)
      await node.linked(2)
    }
    await eventually("the replicas are gone", () => replicas().length === 0)
    for (const node of nodes) {
      await eventually("the database decides", () => node.log.includes("the database decides"))
      const alerts = async () => JSON.parse(await node.succeeds("ctl", "alerts", "list", "--json")).alerts
      const isRight = ({ kind }: { kind: string }) => kind === "no_synchronous_standby"
      await eventually("no other alert is left", async () => (await alerts()).every(isRight), { pauseMillis: 300 })
    }
    await wakeAll(b.port, ["first", `without ${a.port}`, `without ${b.port}`])
  })
})
