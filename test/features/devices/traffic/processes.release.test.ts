// The traffic of devices on real nodes: with workers, with PostgreSQL, on a full disk, and after the loss of a machine.
import { rmSync } from "node:fs"
import { expect, it, onTestFinished } from "vitest"
import { devices, putToSleep, sendToAll, StoredNode, twoNodes, wakeAll } from "../../../cluster/StoredNode.ts"
import { onlyIf } from "../../../support/applicable.ts"
import { DurableBroker } from "../../../support/durableBroker.ts"
import { eventually } from "../../../support/eventually.ts"
import { missingPostgres, PostgresDatabase } from "../../../support/PostgresServer.ts"
import { canMount, SmallDisk } from "../../../support/SmallDisk.ts"
import { beginMonth, day, messagesOf, pass } from "./support.ts"

const patience = { patienceMillis: 90_000, pauseMillis: 200 }
const json = async (node, ...command) => JSON.parse(await node.succeeds("ctl", ...command, "--json"))

/** The command fails if a node is missing. */
const isComplete = async (node) => (await node.run("ctl", "traffic", "list")).code === 0

const sendEach = async ({ port }, payload) => {
  await putToSleep(port)
  await sendToAll(port, payload)
  await wakeAll(port, [payload])
}

/** The sum of all months, because one may end during a test. */
const expectEach = async (node, messages) => {
  for (const device of devices) {
    const { months } = await json(node, "traffic", "show", device)
    expect(months.reduce((sum, { messages_out }) => sum + messages_out, 0), device).toBe(messages)
  }
}

it("adds up over workers, also when their number changes", { timeout: 180_000 }, async () => {
  using node = await StoredNode.make()
  for (const [round, workers] of [2, 3, 1].entries()) {
    await node.start(workers)
    await sendEach(node, "x")
    await eventually("no former worker is left", () => isComplete(node))
    await expectEach(node, round + 1)
    await node.stop()
  }
})

const loseNode = async (nodes, recover) => {
  using a = nodes[0], b = nodes[1]
  await Promise.all([a.start(1), b.start(1)])
  await a.linked(2)
  await sendEach(b, "x")
  // A stop writes the counts.
  await b.stop()
  await b.start(1)
  await a.linked(2)
  await recover(a, async () => {
    await b.kill()
    rmSync(b.data, { recursive: true })
  })
  await eventually("the adoption has ended", async () => (await a.members()).length === 1, patience)
  await eventually("nobody is missing", () => isComplete(a), patience)
  await sendEach(a, "y")
  await expectEach(a, 2)
}

it("is adopted with the replica of a lost machine", { timeout: 180_000 }, async () => {
  await loseNode(await twoNodes("--set", "cluster.suspicion_timeout=1s"), async (a, lose) => {
    const areCurrent = async () =>
      (await json(a, "cluster", "status")).members.every(({ replica }) => replica?.state === "current")
    await eventually("the replicas are current", areCurrent, patience)
    await lose()
    await eventually("b is dead", async () => (await a.members()).some((one) => one.startsWith("b@test dead")))
    await a.succeeds("ctl", "cluster", "remove", "b@test")
  })
})

it("is adopted from PostgreSQL", { ...onlyIf(missingPostgres === undefined), timeout: 180_000 }, async () => {
  await loseNode(await twoNodes("--set", `store.url=${PostgresDatabase.create().sharedUrl}`), (_, lose) => lose())
})

it("loses no count on a full disk, and stores them when there is room", onlyIf(canMount), async () => {
  const disk = new SmallDisk(32 * 2 ** 20)
  onTestFinished(() => disk.remove())
  const onDisk = (settings) => ({ ...settings, node: { ...settings.node, dataDir: disk.directory } })
  const node = await new DurableBroker(onDisk).start()
  onTestFinished(() => node.stop())
  await beginMonth(node)
  await (await node.connect(4, { clientId: "meter", keepalive: 0 })).publish("t", "1", { qos: 1 })
  disk.keepFull()
  await pass(node, day)
  disk.free()
  await eventually("the store works", () => node.broker.journal.admission.takesBulkRecords)
  await pass(node)
  await node.end()
  await node.start()
  expect(await messagesOf(node)).toBe(1)
})
