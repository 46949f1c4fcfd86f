// A node returns with the store of a backup, while its peer has run on.
import { assert, it } from "@effect/vitest"
import { join } from "node:path"
import { eventually } from "../support/eventually.ts"
import { connectDevice, putToSleep, sendToAll, twoNodes } from "./StoredNode.ts"

it("a peer delivers or counts the messages that it has kept for sessions that the backup lacks", async () => {
  const nodes = await twoNodes("--set", "cluster.wait_after_crash=false")
  using a = nodes[0], b = nodes[1]
  await Promise.all([a.start(1), b.start(1)])
  await b.linked(2)
  const backup = join(b.directory, "backup.sqlite")
  await b.succeeds("store", "backup", backup)
  await putToSleep(b.port)
  await sendToAll(a.port, "early")
  await b.stop("SIGKILL")
  await eventually("b is dead", () => a.log.includes("member is dead"))
  await sendToAll(a.port, "kept")
  const { client } = await connectDevice(a.port, "device-0")
  await client.subscribe("device-0", 1)
  await b.succeeds("store", "restore", backup)
  await b.start(1)
  // The outbox has an early message too if b was slow to confirm it.
  await eventually("the kept message", async () => String((await client.receive("publish")).payload) === "kept")
  await eventually("the warning", () => a.log.includes("member has returned with another store"))
  assert.match(await a.succeeds("ctl", "alerts", "list"), /dropped \d+ messages, because another node returned without/)
  client.drop()
})
