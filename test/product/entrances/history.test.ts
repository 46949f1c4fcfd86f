// The name of a stream grants nothing: a reader gets only what a plain subscription would have brought it.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { join } from "node:path"
import type { Settings } from "../../../src/config/Settings.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { overListener, readToTheEnd } from "./clients.ts"
import { ann, connectObserver, inject, type Setup, Site } from "./Site.ts"

let site: Site
afterEach(() => site.stop())

const withRules = (type: "acl_config" | "mosquitto", text: string): Setup => ({
  files: { rules: text },
  change: (settings, directory) => ({
    ...settings,
    authorization: { ...settings.authorization, sources: [{ type, path: join(directory, "rules") }] }
  })
})

const keep = async (setup: Setup, ...topics: ReadonlyArray<string>): Promise<void> => {
  site = await Site.start(setup)
  for (const topic of topics) await inject(site.at, topic, topic)
}

/** Returns the reason code of a refusal. */
const replay = async (client: TestClient, filter: string): Promise<ReadonlyArray<string> | number> => {
  const code = await client.subscribe(`$stream/all@earliest..${Date.now() + 1}${filter}`)
  return code === 0 ? readToTheEnd(client) : code
}

describe("a reader of a stream", () => {
  it("gets no denied topic through a wider filter, or through none", async () => {
    const rules =
      `{allow, all, subscribe, ["$stream/#", "$s/#"]}.\n{deny, all, subscribe, ["a/secret"]}.\n{allow, all}.`
    await keep(withRules("acl_config", rules), "a/secret", "b/open")
    const client = await overListener(site, "reader")
    for (const filter of ["", "/#", "/a/+"]) assert.strictEqual(await replay(client, filter), 0x87)
    assert.deepStrictEqual(await replay(client, "/b/#"), ["b/open"])
  })

  it("has each message checked by its own topic, if the access rules allow a wider filter", async () => {
    await keep(withRules("mosquitto", "user ann\ntopic read open/#\n"), "secret", "open/1", "secret")
    const client = await overListener(site, "reader")
    for (const filter of ["", "/#"]) assert.deepStrictEqual(await replay(client, filter), ["open/1"])
    await client.subscribe("$stream/all@last1..now")
    assert.deepStrictEqual(await readToTheEnd(client), ["open/1"])
  })

  it("gets only the topics below its mount point", async () => {
    const change = (settings: Settings): Settings => ({
      ...settings,
      listeners: settings.listeners.map((one) => one.name === "tcp" ? { ...one, mountpoint: "m/" } : one)
    })
    await keep({ change }, "other/1", "m/1")
    const client = await overListener(site, "reader")
    for (const filter of ["", "/#"]) assert.deepStrictEqual(await replay(client, filter), ["m/1"])
  })

  it("does not inherit the rights of the client whose session it takes", async () => {
    await keep(withRules("acl_config", `{deny, all, subscribe, ["secret"]}.\n{allow, all}.`))
    const properties = { sessionExpiryInterval: 60 }
    const owner = await connectObserver(site.at, "heir", { properties })
    for (const topic of ["secret", "open"]) await owner.subscribe(`$s/earliest/${topic}`, 1)
    await owner.disconnect()
    for (const topic of ["secret", "open"]) await inject(site.at, topic, topic)
    const heir = await site.at.connect(5, { ...ann, clientId: "heir", clean: false, properties })
    await heir.receive("publish", { topic: "open" })
    await heir.expectNothing()
  })
})
