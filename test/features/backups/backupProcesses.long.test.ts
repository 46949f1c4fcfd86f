// `emqttd ctl cluster backup` and `pg_dump` on real processes, while clients move between the nodes, and their restore.
import { assert, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import { join } from "node:path"
import { eventually } from "../../support/eventually.ts"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { TestClient } from "../../support/TestClient.ts"
import { connectDevice, devices, putToSleep, sendToAll, type StoredNode, twoNodes } from "../../cluster/StoredNode.ts"

/** The devices hop between the nodes and acknowledge nothing, while both nodes send them messages. */
class Traffic {
  /** The payloads that all devices have to get. */
  readonly acknowledged: Array<string> = []
  hops = 0
  private isOver = false
  private readonly loops: Promise<unknown>

  constructor(nodes: ReadonlyArray<StoredNode>) {
    const ports = nodes.map(({ port }) => port)
    this.loops = Promise.all([
      ...ports.map((port) => this.send(port)),
      ...[0, 1, 2].map((third) => this.hop(ports, devices.filter((_, at) => at % 3 === third)))
    ])
  }

  async end(): Promise<void> {
    this.isOver = true
    await this.loops
  }

  private async send(port: number): Promise<void> {
    for (let number = 0; !this.isOver && number < 200; number++) {
      await sendToAll(port, `${port} ${number}`)
      this.acknowledged.push(`${port} ${number}`)
    }
  }

  private async hop(ports: ReadonlyArray<number>, own: ReadonlyArray<string>): Promise<void> {
    for (let round = 0; !this.isOver; round++) {
      for (const device of own) {
        const { client } = await connectDevice(ports[round % ports.length] ?? 0, device)
        client.drop()
        this.hops++
      }
    }
  }
}

/** Runs the backup amid traffic, and stops the nodes. Returns the payloads that were acknowledged before it began. */
const backUp = async (nodes: ReadonlyArray<StoredNode>, command: () => Promise<unknown>) => {
  const traffic = new Traffic(nodes)
  await eventually("traffic", () => traffic.acknowledged.length >= 4 && traffic.hops >= 2 * devices.length)
  const before = [...traffic.acknowledged]
  await command()
  await traffic.end()
  await Promise.all(nodes.map((node) => node.stop()))
  for (const { data } of nodes) fs.rmSync(data, { recursive: true })
  return before
}

/** Each device has its session, and gets these messages and a new one from each node, none of them twice. */
const checkRestored = async (nodes: ReadonlyArray<StoredNode>, before: ReadonlyArray<string>) => {
  const fresh = nodes.map(({ port }) => `new from ${port}`)
  for (const { port } of nodes) await sendToAll(port, `new from ${port}`)
  await Promise.all(devices.map(async (device, at) => {
    const { client, sessionPresent } = await connectDevice(nodes[at % nodes.length]?.port ?? 0, device)
    assert.isTrue(sessionPresent, device)
    const got = new Set<string>()
    while (![...before, ...fresh].every((payload) => got.has(payload))) {
      const packet = await client.receive("publish")
      assert.isFalse(got.has(String(packet.payload)), `${device} gets ${packet.payload} twice`)
      got.add(String(packet.payload))
      await client.acknowledge(packet)
    }
    client.drop()
  }))
}

/** Publishes with QoS 2 and the packet identifier 7, and does not send PUBREL. */
const beginExchange = async (port: number, payload: string): Promise<void> => {
  const { client } = await connectDevice(port, "meter")
  client.send({ cmd: "publish", topic: "meter", payload, qos: 2, messageId: 7, dup: false, retain: false })
  await client.receive("pubrec")
  await client.disconnect()
}

describe("a backup of a cluster", () => {
  it("has every session and every acknowledged message, and the nodes may restore it with other workers", async () => {
    const nodes = await twoNodes()
    using a = nodes[0], b = nodes[1]
    await Promise.all([a.start(2), b.start(1)])
    await b.linked(3)
    await putToSleep(a.port)
    await beginExchange(b.port, "old")
    const directory = join(a.directory, "backup")
    const before = await backUp(nodes, () => b.succeeds("ctl", "cluster", "backup", directory))
    assert.deepStrictEqual(fs.readdirSync(directory).sort(), ["a@test.sqlite", "b@test.sqlite"])
    await a.succeeds("store", "restore", join(directory, "a@test.sqlite"))
    await b.succeeds("store", "restore", join(directory, "b@test.sqlite"))
    await Promise.all([a.start(3), b.start(1)])
    await b.linked(4)
    await checkRestored(nodes, before)

    const listener = await (await TestClient.open(b.port, 5)).connect()
    await listener.subscribe("meter")
    await beginExchange(b.port, "new")
    assert.strictEqual(String((await listener.receive("publish")).payload), "new")
    listener.drop()

    await a.stop()
    const failed = await b.run("ctl", "cluster", "backup", join(b.directory, "second"))
    assert.strictEqual(failed.code, 1)
    assert.match(failed.stderr, /^emqttd: no backup: a-1@test: there is no link to it; a-2@test/)
    assert.deepStrictEqual(fs.readdirSync(b.directory), ["data"])
  })

  it("in PostgreSQL is a dump of the database", async (context) => {
    context.skip(missingPostgres !== undefined, missingPostgres)
    const database = PostgresDatabase.create()
    const nodes = await twoNodes()
    using a = nodes[0], b = nodes[1]
    for (const node of nodes) node.args = [...node.args, "--set", `store.url=${database.sharedUrl}`]
    await Promise.all([a.start(1), b.start(1)])
    await b.linked(2)
    await putToSleep(a.port)
    let dump = ""
    const before = await backUp(nodes, async () => {
      assert.match((await a.run("ctl", "cluster", "backup", join(a.directory, "backup"))).stderr, /use pg_dump/)
      dump = database.dump("emqttd*")
    })
    const schemas = database.query("SELECT string_agg(nspname, ', ') FROM pg_namespace WHERE nspname LIKE 'emqttd%'")
    database.load(`DROP SCHEMA ${schemas} CASCADE; ${dump}`)
    await Promise.all([a.start(1), b.start(1)])
    await b.linked(2)
    await checkRestored(nodes, before)
  })
})
