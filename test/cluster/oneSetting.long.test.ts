// Real nodes whose only setting for PostgreSQL is `store.url`: which store each one gets, and who owns the sessions.
// FORMER names the executable of the previous release.
import { assert, describe, it } from "@effect/vitest"
import { clusterSchemaOf } from "../../src/store/postgres/cluster/clusterSchema.ts"
import { eventually } from "../support/eventually.ts"
import { freePort } from "../support/freePort.ts"
import { missingPostgres, PostgresDatabase } from "../support/PostgresServer.ts"
import { releaseOnly } from "../support/releaseCheck.ts"
import { connectDevice, putToSleep, sendToAll, StoredNode, twoNodes, wakeAll } from "./StoredNode.ts"

const set = (...settings: ReadonlyArray<string>) => settings.flatMap((one) => ["--set", one])
const at = (url: string) => set(`store.url=${url}`)
const withGossip = set("store.engine=postgres", "cluster.ownership=gossip")

const fill = async (node: StoredNode): Promise<void> => {
  await putToSleep(node.port)
  await (await connectDevice(node.port, "canary")).client.disconnect()
  await sendToAll(node.port, "first")
}

const statusOf = async (node: StoredNode) => JSON.parse(await node.succeeds("ctl", "cluster", "status", "--json"))

const databaseDecides = async (...nodes: ReadonlyArray<StoredNode>): Promise<void> => {
  for (const node of nodes) await eventually("the table", async () => (await statusOf(node)).ownership === "database")
}

/** The clients of a lost node are refused if its adoption takes long. Then they try again. */
const awaitAdoption = async ({ port }: StoredNode): Promise<void> => {
  await eventually("a client is accepted", async () => {
    const { client, reasonCode } = await connectDevice(port, "canary")
    client.drop()
    return reasonCode === 0
  })
}

const restart = async (node: StoredNode, args: ReadonlyArray<string>, workers = 1): Promise<void> => {
  await node.stop()
  node.args = args
  await node.start(workers)
}

/** Two nodes as the previous release runs them, with the sessions on the first. `args` lack their stores. */
const gossipPair = async (urls: readonly [string, string]) => {
  const nodes = await twoNodes()
  const args = nodes.map((node) => node.args)
  const former = process.env["FORMER"]
  for (const [index, node] of nodes.entries()) {
    node.args = [...node.args, ...at(urls[index]), ...former === undefined ? withGossip : set("store.engine=postgres")]
  }
  await Promise.all(nodes.map((node) => node.start(1, former)))
  await nodes[1].linked(2)
  await fill(nodes[0])
  const upgrade = async (index: number) => {
    await restart(nodes[index], [...args[index], ...at(urls[index]), ...set("store.engine=postgres")])
    await nodes[index].linked(2)
  }
  return { nodes, upgrade }
}

describe.skipIf(missingPostgres !== undefined)(`store.url ${missingPostgres ?? ""}`, () => {
  it("a single node keeps its data when it gets a peer, which then adopts it", async () => {
    const url = PostgresDatabase.create().sharedUrl
    // Another host name leads to the same database.
    const nodes = await twoNodes()
    using a = nodes[0], b = nodes[1]
    const clustered = [...a.args, ...at(url)]
    b.args = [...b.args, ...at(url.replace("@localhost/", "@127.0.0.1/"))]
    await restart(a, at(url))
    await fill(a)
    const early = await b.launch(1).ended
    assert.include(early.stderr, "restart it with the settings of the cluster first")
    await restart(a, clustered)
    await b.start(1)
    await databaseDecides(a, b)

    await a.stop("SIGKILL")
    a.args = at(url)
    for (const { code, stderr } of [await a.run("check"), await a.launch(1).ended]) {
      assert.notStrictEqual(code, 0)
      assert.include(stderr, "the schema emqttd is the store of a@test")
    }
    await awaitAdoption(b)
    await wakeAll(b.port, ["first"])
  })

  it("a node keeps its sessions when it gets workers and loses them again", releaseOnly, async () => {
    using node = await StoredNode.make(...at(PostgresDatabase.create().sharedUrl))
    await node.start(1)
    await fill(node)
    await restart(node, node.args, 2)
    await databaseDecides(node)
    await wakeAll(node.port, ["first"])
    await sendToAll(node.port, "second")
    await restart(node, node.args, 1)
    await eventually("the workers are adopted", () => node.log.match(/member adopted/g)?.length === 2, {
      pauseMillis: 500
    })
    assert.match(node.log, /cluster: listening.* address=unix:/)
    await wakeAll(node.port, ["second"])
  })

  it("a single node invites a peer with workers, and refuses one with SQLite", releaseOnly, async () => {
    const database = PostgresDatabase.create()
    const [url, port] = [database.sharedUrl, await freePort(4)]
    using a = await StoredNode.make(...at(url))
    await a.start(1)
    await fill(a)
    const line = await a.succeeds("ctl", "cluster", "invite", "--listen", `127.0.0.1:${port}`)
    const [joining = ""] = /--cluster .*/.exec(line) ?? []
    using b = await StoredNode.make(...joining.split(" "), "--cluster-listen", `127.0.0.1:${port + 1}`)
    await databaseDecides(a)
    const stage = `SELECT beats > 4 FROM ${clusterSchemaOf("emqttd")}.member`
    await eventually("the node has read its own stage", () => database.query(stage) === "t", { pauseMillis: 300 })
    assert.include((await b.launch(1).ended).stderr, "needs the same store.url")
    await restart(b, [...b.args, ...at(url)], 2)
    await b.linked(3)
    await wakeAll(b.port, ["first"])
  })

  it("a cluster with gossip goes over to the database when its last node restarts", async () => {
    const database = PostgresDatabase.create()
    const { nodes, upgrade } = await gossipPair([database.url("emqttd"), database.url("node_b")])
    using a = nodes[0], b = nodes[1]
    await upgrade(0)
    assert.deepInclude(await statusOf(a), { ownership: "gossip", configured_ownership: "database" })
    await sendToAll(b.port, "second")
    await upgrade(1)
    await databaseDecides(a, b)
    await a.stop("SIGKILL")
    await awaitAdoption(b)
    await wakeAll(b.port, ["first", "second"])
  })

  it("workers with gossip go over to the database, also if there are fewer of them", releaseOnly, async () => {
    const args = [...at(PostgresDatabase.create().sharedUrl), ...set("store.engine=postgres")]
    const former = process.env["FORMER"]
    using node = await StoredNode.make(...args, ...former === undefined ? set("cluster.ownership=gossip") : [])
    await node.start(3, former)
    await fill(node)
    await restart(node, args, 2)
    await databaseDecides(node)
    await wakeAll(node.port, ["first"])
  })

  it("a cluster whose nodes have different databases stays linked, with gossip", releaseOnly, async () => {
    const { nodes, upgrade } = await gossipPair([
      PostgresDatabase.create().sharedUrl,
      PostgresDatabase.create().sharedUrl
    ])
    using a = nodes[0], b = nodes[1]
    await upgrade(0)
    await upgrade(1)
    await eventually("the log names the other node", () => /stores in this database.*waiting_for=a@test/.test(b.log))
    assert.strictEqual((await statusOf(a)).ownership, "gossip")
    await wakeAll(b.port, ["first"])
  })

  it("a node with a SQLite store keeps using it", async () => {
    using node = await StoredNode.make()
    await node.start(1)
    await fill(node)
    await restart(node, at(PostgresDatabase.create().sharedUrl))
    assert.include(node.log, "store.url is not in use")
    await wakeAll(node.port, ["first"])
  })
})
