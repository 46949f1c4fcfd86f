// An alert about lost messages survives each hand-over, with real processes. test/features/alerts/ has the restart and the leave.
import * as fs from "node:fs"
import { createServer } from "node:http"
import { join } from "node:path"
import { expect, it } from "vitest"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { handOvers } from "./handOvers.ts"
import { StateNode } from "./StateNode.ts"

it.for(["an adoption", "fewer workers"])("%s moves an alert about lost messages", async (name, context) => {
  const { engine, happen, prepare } = handOvers[name]
  if (engine === "postgres" && missingPostgres !== undefined) context.skip(missingPostgres)
  const node = new StateNode()
  context.onTestFinished(() => node.close())
  if (engine === "postgres") node.usePostgres(PostgresDatabase.create())
  node.settings["queue.capacity"] = 1
  await prepare?.(node)
  await node.start()
  const meter = await node.connect("meter")
  await meter.subscribe("t", 1)
  await meter.disconnect()
  for (const payload of ["lost", "kept"]) await node.publish("t", payload)
  const losses = async () => (await node.ctl("alerts", "list")).alerts.filter(({ kind }) => kind === "queue_full")
  const [{ id, started_at }] = await losses()
  await happen(node, [])
  expect(await losses()).toMatchObject([{ id, started_at, node: "receiver@test", subject: "meter", count: 1 }])
})

it("the heartbeat pauses while the store of the second worker fails", async (context) => {
  let beats = 0
  const server = createServer((_, response) => void response.end(String(++beats)))
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  const node = new StateNode()
  context.onTestFinished(() => node.close().finally(() => server.close().closeAllConnections()))
  Object.assign(node.settings, {
    "node.workers": 2,
    "listeners.tcp.port": await freePort(),
    "store.refuse_after": "1s",
    "alerts.heartbeat_url": `http://127.0.0.1:${server.address().port}/`,
    "alerts.heartbeat_interval": "1s"
  })
  await node.start()
  await eventually("a heartbeat", () => beats > 0)
  const file = join(node.data, "worker-2", "store.sqlite")
  fs.renameSync(file, `${file}.moved`)
  await eventually("it fails", async () => (await node.ctl("alerts", "list")).health === "failing")
  await eventually("the heartbeats stop", async () => {
    const before = beats
    await new Promise((resolve) => setTimeout(resolve, 2_500))
    return beats === before
  })
  const before = beats
  fs.renameSync(`${file}.moved`, file)
  await eventually("they go on", async () => (await node.ctl("alerts", "list")).health !== "failing" && beats > before)
})
