// An installation whose settings an earlier release has accepted: what it runs with, and what its operator is asked.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { Effect, Result, type Schema } from "effect"
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { openSteps } from "../../../src/app/upgrade/openSteps.ts"
import { parseToml } from "../../../src/config/parseToml.ts"
import { revisionAfter } from "../../../src/config/stored/Revision.ts"
import { awaitBatch } from "../../../src/store/whenCommitted.ts"
import { concerns, openListeners, patch } from "../../manage/config/calls.ts"
import { fromToml } from "../../support/fromToml.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"

type Values = Record<string, Schema.Json>

let data: string
let node: InnerBroker
const start = async () => void (node = await startInnerBroker(fromToml("", { "node.data_dir": data })))
const write = (name: string, text: string) => writeFileSync(join(data, "files", name), text)

/** Stores the values unchecked, and starts the broker with them. */
const upgradeWith = async (stored: Values) => {
  const { nodeSettings: { revisions }, services: { journal } } = node.broker
  const values = new Map(Object.entries({ "queue.capacity": 77, ...stored }))
  const revision = revisionAfter(revisions.latest, { author: "ann", node: "b", time: 0, settles: [], values })
  await Effect.runPromise(awaitBatch(journal, revisions.add(revision)))
  await node.stop()
  await start()
  assert.strictEqual(node.broker.currentSettings.queue.capacity, 77)
}

const open = () => {
  const { engine, nodeSettings } = node.broker
  return Effect.runPromise(
    openSteps(["access_rule_sources", "ignored_protection"], nodeSettings.inForce.loaded, [engine])
  )
}
const lines = async () => (await open()).flatMap(({ choices }) => choices.map(({ line }) => line))

/** Follows a choice, and checks that it ends the step. */
const choose = async (line = "") => {
  const [, keys] = line.split("emqttd ctl config unset ")
  const change = keys === undefined ? { set: Result.getOrThrow(parseToml(line)).tree } : { unset: keys.split(" ") }
  const { body, status } = await patch(node, change)
  assert.strictEqual(status, 200, JSON.stringify(body))
  assert.deepStrictEqual(await open(), [])
}

beforeEach(async () => {
  data = mkdtempSync(join(tmpdir(), "emqttd-steps-"))
  mkdirSync(join(data, "files"))
  await start()
})
afterEach(async () => {
  await node.stop()
  rmSync(data, { recursive: true, force: true })
})

describe("a stored protection without effect", () => {
  const plain = { "listeners.a.address": "127.0.0.1", "listeners.a.port": 0 }

  it("keeps its listener closed until the operator has chosen", async () => {
    await upgradeWith({ ...plain, "listeners.a.client_certificate": "required", "listeners.a.ciphers": "HIGH" })
    assert.notInclude(openListeners(node), "a")
    assert.include(openListeners(node), "tcp")
    assert.match((await concerns(node)).join(), /listeners\.a\.client_certificate: has no effect/)
    const unset = "emqttd ctl config unset listeners.a.client_certificate listeners.a.ciphers"
    assert.deepStrictEqual(await lines(), [`listeners.a.type = "tls"`, unset])
    await choose(unset)
    assert.include(openListeners(node), "a")
  })

  it("takes effect by the first choice", async () => {
    await upgradeWith({ ...plain, "listeners.a.trust_forwarded_for": true })
    await choose((await lines())[0])
    assert.strictEqual(node.broker.addresses.find(({ name }) => name === "a")?.type, "ws")
  })
})

describe("stored sources of access rules", () => {
  const sources = (...all: ReadonlyArray<Schema.Json>) => ({ "authorization.sources": all })
  const deny = { "authorization.no_match": "deny" }
  const [builtIn, standard, file] = [{ type: "built_in" }, { type: "default" }, { type: "acl_config", path: "acl" }]

  it.each([{}, sources(builtIn, standard), { ...sources(builtIn, file), ...deny }])(
    "%j need no step",
    async (values) => {
      write("acl", `{allow, all, pubsub, ["a/#"]}.`)
      await upgradeWith(values)
      assert.deepStrictEqual(await open(), [])
    }
  )

  describe.each([0, 1])("choice %i", (index) => {
    it.each([
      ["no_match behind the default access rules", { ...sources(file, standard), ...deny }],
      ["a source behind the default access rules", sources(standard, file)]
    ])("ends the step for %s", async (_, values) => {
      write("acl", `{allow, all, pubsub, ["a/#"]}.`)
      await upgradeWith(values)
      assert.deepStrictEqual(openListeners(node), ["tcp"])
      await choose((await lines())[index])
    })
  })

  it.each([
    ["% nothing\n", sources(file), "authorization.sources = []"],
    ["{allow, all}.", { ...sources(file), ...deny }, `authorization.no_match = "allow"`]
  ])("with the file %j keep all listeners closed until the operator has chosen", async (text, values, line) => {
    write("acl", text)
    await upgradeWith(values)
    assert.deepStrictEqual(openListeners(node), [])
    assert.deepStrictEqual(await lines(), ["{deny, all}.", line])
    await choose(line)
    assert.deepStrictEqual(openListeners(node), ["tcp"])
  })
})

describe("a stored duration without a unit", () => {
  it("keeps its meaning at the start, and when its revision is restored", async () => {
    const key = "session.persistent_expiry"
    await upgradeWith({ [key]: "3600" })
    const expiry = () => node.broker.currentSettings.session.persistentExpiryMillis
    assert.strictEqual(expiry(), 3_600)
    assert.strictEqual((await patch(node, { set: { [key]: 7_200 } })).status, 400)
    await patch(node, { set: { [key]: "1h" } })
    assert.strictEqual(expiry(), 3_600_000)
    await patch(node, { restore: 1 })
    assert.strictEqual(expiry(), 3_600)
  })
})
