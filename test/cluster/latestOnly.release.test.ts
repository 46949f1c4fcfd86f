// `queue.latest_only` on real nodes with workers: each device gets only the last value, wherever the others have waited.
import { it } from "vitest"
import { putToSleep, sendToAll, twoNodes, wakeAll } from "./StoredNode.ts"

it("replaces messages across workers, an outbox, a crash and a move", { timeout: 180_000 }, async () => {
  const nodes = await twoNodes("--set", "queue.latest_only=+")
  using a = nodes[0], b = nodes[1]
  await Promise.all([a.start(2), b.start(2)])
  await a.linked(4)
  await putToSleep(b.port)
  await sendToAll(b.port, "1")
  await sendToAll(a.port, "2")
  await b.kill()
  for (const value of "34") await sendToAll(a.port, value)
  await b.start(2)
  await a.linked(4)
  await sendToAll(a.port, "5")
  await wakeAll(a.port, ["5"])
})
