// The password of an MQTT user works over HTTP only where the listener of `http.users_of` would take it.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { onTestFinished } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { httpUsers } from "../../../src/app/upgrade/steps/httpUsers.ts"
import { defaultListener, type ListenerSettings, type Settings } from "../../../src/config/Settings.ts"
import { whyNoUsers } from "../../../src/manage/web/usersOverHttp.ts"
import { loadToml } from "../../support/loadToml.ts"
import { type HttpBroker, startHttpBroker } from "../../support/httpBroker.ts"

const message = JSON.stringify({ topic: "t", payload: "x" })

/** Each way to publish or subscribe, with its body. */
const entrances = [
  ["/api/v1/publish", message],
  ["/api/v2/mqtt/publish", message],
  ["/api/v4/mqtt/publish", message],
  ["/api/v4/mqtt/publish_batch", `[${message}]`],
  ["/api/v5/publish", message],
  ["/api/v5/publish/bulk", `[${message}]`],
  ["/mqtt/publish", "topic=t&message=x"],
  ["/api/v1/messages?topic=t", undefined]
] as const

const statuses = async ({ url }: HttpBroker, headers: Readonly<Record<string, string>>) => {
  const found = new Set<number>()
  for (const [path, body] of entrances) {
    const response = await fetch(url + path, body === undefined ? { headers } : { method: "POST", headers, body })
    await response.body?.cancel()
    found.add(response.ok ? 200 : response.status)
  }
  return [...found]
}

const start = async (change: (settings: Settings) => Settings) => {
  const broker = await startHttpBroker(change)
  onTestFinished(broker.stop)
  return broker
}

describe("an MQTT user over HTTP", () => {
  it("has to come from an address that its listener allows, but a key does not", async () => {
    const broker = await start((settings) => ({
      ...settings,
      http: { ...settings.http, trustForwardedFor: true, usersOf: "own" },
      listeners: settings.listeners.map((one) => ({ ...one, name: "own", deny: ["10.0.0.2/32"] }))
    }))
    const denied = { "x-forwarded-for": "10.0.0.2" }
    assert.deepStrictEqual(await statuses(broker, { ...broker.as.user, "x-forwarded-for": "10.0.0.3" }), [200])
    assert.deepStrictEqual(await statuses(broker, { ...broker.as.user, ...denied }), [401])
    assert.deepStrictEqual(await statuses(broker, { ...broker.as.administrator, ...denied }), [200])
  })

  it("is refused if its listener requires a certificate", async () => {
    const broker = await start((settings) => ({
      ...settings,
      http: { ...settings.http, usersOf: "tls" },
      listeners: [
        ...settings.listeners,
        { ...defaultListener, name: "tls", type: "tls", enabled: false, clientCertificate: "required" }
      ]
    }))
    assert.deepStrictEqual(await statuses(broker, broker.as.user), [401])
  })

  it.each([["undefined", 200], [`({ refuse: "no" })`, 403], ["{ throw new Error() }", 503]])(
    "is refused unless onConnect admits it: %s",
    async (result, status) => {
      const directory = mkdtempSync(join(tmpdir(), "emqttd-plugins-"))
      onTestFinished(() => rmSync(directory, { recursive: true }))
      writeFileSync(join(directory, "door.js"), `export default { api: 1, hooks: { onConnect: () => ${result} } }`)
      const broker = await start((settings) => ({ ...settings, plugins: { ...settings.plugins, directory } }))
      assert.deepStrictEqual(await statuses(broker, broker.as.user), [status])
      assert.deepStrictEqual(await statuses(broker, broker.as.administrator), [200])
    }
  )
})

describe("the default listener for users", () => {
  const isOpen = (tcp: Partial<ListenerSettings>, tls: Partial<ListenerSettings>, isChosen = false) => {
    const listeners = [{ ...defaultListener, ...tcp }, { ...defaultListener, name: "tls", ...tls }]
    return ["127.0.0.1", "10.0.0.1"].map((from) => !whyNoUsers({ ...defaultSettings, listeners }, isChosen, from))
  }

  it("counts only where it, or one with the same rights, takes a password", () => {
    const mutual = { clientCertificate: "required" } as const
    assert.deepStrictEqual(isOpen({ enabled: false }, mutual), [false, false])
    assert.deepStrictEqual(isOpen({ address: "127.0.0.1" }, mutual), [true, false])
    assert.deepStrictEqual(isOpen({ enabled: false }, { allow: ["10.0.0.0/8"] }), [false, true])
    assert.deepStrictEqual(isOpen({ enabled: false }, { mountpoint: "m/" }), [false, false])
    assert.deepStrictEqual(isOpen({ enabled: false }, { authentication: ["jwt"] }), [false, false])
    assert.deepStrictEqual(isOpen({ enabled: false }, {}), [true, true])
    assert.deepStrictEqual(isOpen({ enabled: false }, mutual, true), [true, true])
  })
})

describe("the upgrade step", () => {
  const users = `authentication.links = ["users"]`
  const tls = (more = "") => `listeners.tls = { certificate = "c.pem", key = "k.pem", ca = "ca.pem" ${more} }`
  const [closed, mutual] = ["listeners.tcp.enabled = false", tls(`, client_certificate = "required"`)]
  const find = (...lines: ReadonlyArray<string>) =>
    Effect.runPromise(httpUsers.find({ loaded: loadToml(lines.join("\n")), store: undefined }))

  it.each([
    [[users]],
    [[users, closed, tls()]],
    [[users, `listeners.tcp.address = "127.0.0.1"`, mutual]],
    [[users, closed, mutual, "http.enabled = false"]],
    [[closed, mutual]]
  ])("is not needed for %j", async (lines) => assert.isUndefined(await find(...lines)))

  it.each([
    [[users, closed, mutual]],
    [[users, `listeners.tcp.allow = ["10.0.0.0/8"]`]],
    [[users, `listeners.tcp.deny = ["10.0.0.0/8"]`, `http.address = "0.0.0.0"`]],
    [[users, mutual, `http.users_of = "tls"`]]
  ])("is open for %j, and each choice ends it", async (lines) => {
    const { choices } = await find(...lines) ?? assert.fail("no step")
    const others = lines.filter((line) => !line.startsWith("http.users_of"))
    for (const { line } of choices) assert.isUndefined(await find(...others, line), line)
  })
})
