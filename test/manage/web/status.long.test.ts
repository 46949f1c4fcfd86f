// The status pages that install scripts and uptime monitors read, without credentials.
import { assert, describe, it } from "@effect/vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { statusResponse } from "../../../src/manage/web/health.ts"
import { needs } from "../../support/applicable.ts"
import { startCurlBroker } from "../../features/compat/emqxApi/curlBroker.ts"

describe("the status page", () => {
  it("has the two lines of the original and of EMQX, or JSON", needs("curl"), async () => {
    const broker = await startCurlBroker()
    try {
      for (const path of ["/status", "/mqtt/status"]) {
        const { headers, status, text } = await broker.curl(path)
        assert.deepStrictEqual([status, text], [200, "Node emqttd@127.0.0.1 is started\nemqttd is running"])
        assert.match(headers, /^content-type: text\/plain/im)
      }
      assert.match((await broker.curl("/api/v5/status")).text, /^Node \S+ is started\nemqx is running$/)
      assert.deepStrictEqual((await broker.curl("/status?format=json")).json, {
        node_name: "emqttd@127.0.0.1",
        cluster: "emqttd",
        broker_status: "started",
        app_status: "running"
      })
      assert.strictEqual((await broker.curl("/status", "-X", "POST")).status, 405)
    } finally {
      await broker.stop()
    }
  })

  it("responds with 503 with Retry-After while the broker takes no clients", async () => {
    const health = { startup: () => [], ready: () => [{ name: "listeners", error: "not open yet" }] }
    const url = new URL("http://localhost/api/v5/status")
    const response = statusResponse(new Request(url), url, defaultSettings, health)
    assert.deepStrictEqual([response?.status, response?.headers.get("retry-after")], [503, "1"])
    assert.strictEqual(await response?.text(), "Node emqttd@127.0.0.1 is stopped\nemqx is not_running")
  })
})
