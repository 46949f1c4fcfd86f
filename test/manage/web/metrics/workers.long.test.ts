// One request to a node of two real workers shows both.
import { assert, describe, it } from "@effect/vitest"
import { freePort } from "../../../support/freePort.ts"
import { WorkerNode } from "../../../cli/WorkerNode.ts"
import { get, valueOf } from "./metricsBroker.ts"

describe("a node with workers", () => {
  it("adds up the clients of all workers, and keeps the worker where a sum means nothing", async () => {
    const http = await freePort()
    const node = await WorkerNode.start("--set", "http.enabled=true", "--set", `http.port=${http}`)
    try {
      // The system spreads them over both workers.
      const clients = await Promise.all(Array.from({ length: 16 }, (_, index) => node.connect(`client-${index}`)))
      const { text } = await get(http, "/metrics")
      assert.strictEqual(valueOf(text, "emqttd_workers"), 2)
      assert.strictEqual(valueOf(text, "emqttd_workers_answering"), 2)
      assert.strictEqual(valueOf(text, "emqttd_clients"), clients.length)
      assert.strictEqual(valueOf(text, `emqttd_connections{listener="tcp"}`), clients.length)
      assert.strictEqual(valueOf(text, "emqttd_clients_connected_total"), clients.length)
      for (const worker of [1, 2]) {
        assert.strictEqual(valueOf(text, `emqttd_store_failing{worker="${worker}"}`), 0)
      }
    } finally {
      node.close()
    }
  })
})
