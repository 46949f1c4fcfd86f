// A page with megabytes is streamed, and arrives whole over HTTP and over the admin socket.
import { assert, it } from "@effect/vitest"
import { startBroker } from "../../scripts/dashboard/startBroker.ts"
import { run } from "../cli/EmqttdProcess.ts"
import { basic } from "../support/httpBroker.ts"

it.for(["1", "2"])("a large page arrives whole with --workers %s", async (workers, context) => {
  const { api, connect, folder, stop, url } = await startBroker("", {}, ["--workers", workers])
  context.onTestFinished(stop)
  const filters = Array.from({ length: 800 }, (_, number) => `${1_000 + number}/${"ü".repeat(500)}`)
  const client = await connect("many")
  for (let at = 0; at < filters.length; at += 50) await client.subscribeAsync(filters.slice(at, at + 50))
  const { secret } = await api("POST", "keys", { name: "reader" })
  const response = await fetch(`${url}/api/v1/subscriptions`, { headers: basic(`reader:${secret}`) })
  assert.isNull(response.headers.get("emqttd-missing"))
  assert.strictEqual(response.status, 200)
  assert.deepStrictEqual(["content-length", "content-type"].map((name) => response.headers.get(name)), [
    null,
    "application/json"
  ])
  const overHttp = await response.json()
  const { stdout } = await run(["ctl", "subscriptions", "list", "--json", "--data", "data"], { cwd: folder })
  for (const { subscriptions } of [overHttp, JSON.parse(stdout)]) {
    assert.deepStrictEqual(subscriptions.map(({ topic_filter }) => topic_filter), filters)
  }
})
