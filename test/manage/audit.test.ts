// The audit log, and `emqttd ctl config get`, on a broker with a store.
import { Effect } from "effect"
import { join } from "node:path"
import { afterEach, beforeEach, expect, it } from "vitest"
import { logChange } from "../../src/manage/server/Handlers.ts"
import { maxAuditEntries } from "../../src/manage/support/AuditEntry.ts"
import { auditKind } from "../../src/manage/support/AuditLog.ts"
import { runInProcess } from "../cli/runInProcess.ts"
import { adminCall } from "../support/adminCall.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { fromToml } from "../support/fromToml.ts"
import { startHttpBroker } from "../support/httpBroker.ts"

let node: DurableBroker
beforeEach(async () => {
  node = await new DurableBroker(fromToml("", { "http.enabled": "false", "listeners.ws.enabled": "false" })).start()
})
afterEach(() => node.stop())

const ctl = (...words: ReadonlyArray<string>) =>
  runInProcess(["ctl", ...words, "--socket", join(node.broker.services.settings.node.dataDir, "emqttd.sock")])
const entries = async () => (await adminCall(node, "GET", "/api/v1/log/audit")).body.entries

it("lists each kind of change with its author after a crash, and no secret", async () => {
  const client = await node.durable(5, "meter")
  await client.publish("state", "1", { qos: 1, retain: true })
  await adminCall(node, "POST", "/api/v1/users", { name: "anna", password: "a-secret-password" })
  for (
    const words of [
      "config set queue.capacity=7",
      "clients kick meter",
      "retained delete state",
      "sessions delete meter",
      "bans add client meter"
    ]
  ) expect(await ctl(...words.split(" ")), words).toMatchObject({ code: 0 })
  await node.crash()
  const all = await entries()
  expect(all.toReversed()).toMatchObject([
    { by: "ctl", action: "user added", fields: { user_name: "anna" } },
    { action: "stored settings changed", fields: { keys: "queue.capacity" } },
    { action: "client disconnected by the administrator", fields: { client_id: "meter" } },
    { action: "retained message deleted by the administrator", fields: { topic: "state" } },
    { action: "session ended by the administrator" },
    { action: "ban added", fields: { value: "meter" } }
  ])
  expect(JSON.stringify(all)).not.toContain("a-secret-password")
  expect((await ctl("log", "audit")).stdout).toMatch(/ctl +ban added .*meter.*\n$/)
})

it("keeps only the latest entries through restarts, each with bounded fields", async () => {
  const add = (number: number, text = "") => Effect.runPromise(logChange(node.broker, "test", { number, text }))
  for (let number = 0; number < maxAuditEntries; number++) await add(number)
  await node.restart()
  await add(maxAuditEntries, "x".repeat(65_000))
  await node.restart()
  expect(await Effect.runPromise(node.broker.engine.readRecords(auditKind, "", 2_000))).toHaveLength(maxAuditEntries)
  const all = await entries()
  expect([all[0].fields.number, all.at(-1).fields.number]).toEqual([`${maxAuditEntries}`, "1"])
  expect(all[0].fields.text).toMatch(/^x{1000}… \(65000 characters\)$/)
})

it("names the key of a change over HTTP, and is only for administrators and viewers", async () => {
  const broker = await startHttpBroker()
  try {
    const url = `${broker.url}/api/v1/log`
    const headers = { ...broker.as.administrator, "content-type": "application/json" }
    await fetch(`${url}/level`, { method: "PUT", headers, body: `{"level":"error"}` })
    const responses = await Promise.all(Object.values(broker.as).map((headers) => fetch(`${url}/audit`, { headers })))
    expect(responses.map(({ status }) => status)).toEqual([200, 200, 403, 403])
    expect((await responses[1].json()).entries[0]).toMatchObject({
      action: "log level changed",
      by: expect.stringMatching(/^key /)
    })
  } finally {
    await broker.stop()
  }
})

it("has a few entries for an import, and the former entries stay", async ({ onTestFinished }) => {
  const broker = await startHttpBroker(fromToml(`authorization.sources = ["built_in"]`))
  onTestFinished(broker.stop)
  const post = (path: string, count: number, rowOf: (name: string) => object) =>
    fetch(`${broker.url}/api/v5/${path}`, {
      method: "POST",
      headers: { ...broker.as.administrator, "content-type": "application/json" },
      body: JSON.stringify(Array.from({ length: count }, (_, index) => rowOf(`u${index}`)))
    })
  const rules = [{ topic: "a", permission: "allow", action: "all" }]
  await post("authorization/sources/built_in_database/rules/users", 1_200, (username) => ({ username, rules }))
  await post("authentication/password_based:built_in_database/import_users?type=plain", 7, (user_id) => ({
    user_id,
    password: "x"
  }))
  const { entries } = (await adminCall(broker, "GET", "/api/v1/log/audit")).body
  expect(entries.filter(({ fields }) => "more_in_request" in fields)).toMatchObject([
    { action: "user added", by: "key administrator-key", fields: { more_in_request: "2" } },
    { action: "access rule added", fields: { more_in_request: "1195" } }
  ])
  // The fixture has added a user and three keys.
  expect(entries).toHaveLength(4 + 2 * 6)
})

it("ctl config get prints one value, lists several, and suggests a key", async () => {
  await ctl("config", "set", "queue.capacity=7")
  expect(await ctl("config", "get", "queue.capacity")).toMatchObject({ code: 0, stdout: "7\n" })
  expect((await ctl("config", "get", "queue")).stdout).toMatch(/^queue\.capacity = 7 +# .*stored[^]*^queue\.when_full/m)
  const typo = await ctl("config", "get", "queue.capacty")
  expect(typo).toMatchObject({ code: 2, stderr: expect.stringContaining("did you mean queue.capacity?") })
})
