// `emqttd ctl` for clients, sessions, subscriptions, topics and retained messages, against a real broker.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import * as path from "node:path"
import { eventually } from "../support/eventually.ts"
import { fromToml } from "../support/fromToml.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"
import { run } from "./EmqttdProcess.ts"
import { runInProcess } from "./runInProcess.ts"

let inner: InnerBroker
beforeAll(async () => {
  inner = await startInnerBroker(fromToml("connection.refuse_control_characters = false"))
})
afterAll(() => inner.stop())

const ctl = (...args: ReadonlyArray<string>) => {
  const { dataDir } = inner.broker.services.settings.node
  return run(["ctl", ...args, "--socket", path.join(dataDir, "emqttd.sock")], { cwd: dataDir })
}
const ask = (...args: ReadonlyArray<string>) =>
  runInProcess(["ctl", ...args, "--data", inner.broker.services.settings.node.dataDir])

describe("emqttd ctl", () => {
  it("clients and sessions: lists in pages, one client, the end of a session", async () => {
    await inner.connect(5, { clientId: "a\u001b[31m" })
    await inner.connect(5, { clientId: "b", properties: { sessionExpiryInterval: 60 } })
    const [first, shown, sessions] = await Promise.all([
      ask("clients", "list", "--limit", "1", "--sort", "connected_at"),
      ctl("clients", "show", "a\u001b[31m"),
      ctl("sessions", "list", "--json", "--prefix", "b")
    ])
    const cursor = /^1 of 2 connections\nnext page: --after ([\w-]+)$/m.exec(first.stdout)?.[1] ?? ""
    assert.match(shown.stdout, /^client +a\\u001b\[31m$/m)
    assert.match(shown.stdout, /^session +ends with the connection$/m)
    assert.deepInclude(JSON.parse(sessions.stdout).sessions[0], { client_id: "b", expiry_seconds: 60 })
    const [second, ended, nobody] = await Promise.all([
      ask("clients", "list", "--limit", "1", "--sort", "connected_at", "--after", cursor, "--json"),
      ctl("sessions", "delete", "a\u001b[31m"),
      ask("clients", "show", "nobody")
    ])
    assert.deepStrictEqual(JSON.parse(second.stdout).clients.map(({ client_id }: { client_id: string }) => client_id), [
      "b"
    ])
    assert.strictEqual(
      ended.stdout,
      "deleted: a\\u001b[31m\ndeletes 1 session with all subscriptions\ndisconnects 1 client\n"
    )
    assert.deepStrictEqual([nobody.code, nobody.stdout], [1, ""])
    assert.match(nobody.stderr, /^emqttd: no client nobody/)
  })

  it("clients show says why a client without a session is gone", async () => {
    await (await inner.connect(5, { clientId: "gone" })).disconnect()
    await eventually("its session has ended", () => inner.broker.sessions.get("gone") === undefined)
    const { code, stdout } = await ask("clients", "show", "gone")
    assert.strictEqual(code, 0)
    assert.match(stdout, /^session +none\n[^]*the client sent DISCONNECT/m)
  })

  it("subscriptions, topics and retained messages", async () => {
    const client = await inner.connect(5, { clientId: "s1" })
    await client.publish("old/1", "on", { retain: true })
    const added = await ctl("subscriptions", "add", "s1", "home/+", "--qos", "1")
    assert.strictEqual(added.stdout, "subscribed: s1 to home/+ with QoS 1\n", added.stderr)
    const [subscriptions, match, retained, count] = await Promise.all([
      ctl("subscriptions", "list", "--client", "s1"),
      ctl("topics", "match", "home/x"),
      ctl("retained", "show", "old/1"),
      ask("retained", "delete", "--filter", "old/#")
    ])
    assert.match(subscriptions.stdout, /^s1 +home\/\+ +1$/m)
    assert.match(match.stdout, /^s1 +yes +home\/\+ +1 +-$/m)
    assert.match(retained.stdout, /\n\non\n$/)
    assert.match(count.stdout, /--confirm 1 /)
    const deleted = await ctl("retained", "delete", "--filter", "old/#", "--confirm", "1", "--json")
    assert.deepInclude(JSON.parse(deleted.stdout), { matching: 1, deleted: 1 })
  })
})
