// The upgrade steps for control characters and Response Topics.
import { Effect, Result } from "effect"
import { describe, expect, it, onTestFinished } from "vitest"
import { decodeSettings } from "../../../src/app/settings/catalog.ts"
import { openSteps } from "../../../src/app/upgrade/openSteps.ts"
import { withoutSources } from "../../../src/config/loadSettings.ts"
import { parseSettings } from "../../../src/config/parseSettings.ts"
import { openAllReaders } from "../../../src/store/workers/workerStores.ts"
import { fromToml } from "../../support/fromToml.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import { addTenant, loginOf } from "../../features/tenants/support.ts"

const loadedOf = (toml: string) => {
  const source = Result.getOrThrow(parseSettings("a.toml", toml))
  return { ...withoutSources(Result.getOrThrow(decodeSettings([source]))), originOf: source.originOf }
}

describe("the step for control characters", () => {
  const stepsAfter = async (use: (node: InnerBroker) => Promise<unknown>) => {
    const node = await startInnerBroker(fromToml(
      `connection.refuse_control_characters = false\naccess.anonymous = "loopback"\nauthentication.links = ["users", "anonymous"]`
    ))
    onTestFinished(node.stop)
    await use(node)
    await Effect.runPromise(node.broker.shutdown)
    await node.end()
    return (toml = "") =>
      Effect.runPromise(Effect.scoped(Effect.flatMap(
        openAllReaders(node.broker.currentSettings),
        (all) => openSteps(["control_characters"], loadedOf(toml), all.map(({ reader }) => reader))
      )))
  }
  const publishing = (topic: string, options = {}) => async (node: InnerBroker) => {
    await (await node.connect(5, { clientId: "device" })).disconnect()
    await (await node.connect(5, { clientId: "device" })).publish(topic, "x", { qos: 1, ...options })
  }

  it.each<[string, (node: InnerBroker) => Promise<unknown>]>([
    ["the retained message on $'a\\t'", publishing("a\t", { retain: true })],
    ["a property of the retained", publishing("a", { retain: true, properties: { contentType: "\n" } })],
    ["the topic $'a\\r'", publishing("a\r")],
    ["the client ID $'a\\n'", (node) => node.connect(4, { clientId: "a\n", clean: false })],
    ["the subscription $'a\\t'", async (node) => (await node.connect(4, { clean: false })).subscribe("a\t")]
  ])("names %s, and each choice ends it", async (example, use) => {
    const steps = await stepsAfter(use)
    const [{ choices, loss }] = await steps()
    expect(loss).toContain(example)
    for (const { line } of choices) expect(await steps(line)).toEqual([])
  })

  it("is not open for ordinary clients, also of a tenant", async () => {
    const steps = await stepsAfter(async (node) => {
      await addTenant(node, "acme", ["dev"])
      await node.connect(4, { clientId: "meter", clean: false, ...loginOf("acme", "dev") })
      await node.connect(4, { clientId: "bridge:x", clean: false })
      await publishing("Küche/°C", { retain: true, properties: { correlationData: Buffer.of(9) } })(node)
    })
    expect(await steps()).toEqual([])
  })
})

describe("the steps for Response Topics", () => {
  const stepsOf = (toml: string) =>
    Effect.runPromise(openSteps(["mounted_response_topics", "bridged_response_topics"], loadedOf(toml), [undefined]))
  const bridge = (topic: string) =>
    `bridges.b.addresses = ["mqtt://127.0.0.1:1"]\nbridges.b.topics = [{ filter = "a/#", ${topic} }]`

  it.each([`listeners.tcp.mountpoint = "m/%c/"`, bridge(`direction = "in", local_prefix = "b/"`)])(
    "ask about %s, and each choice ends them",
    async (toml) => {
      const [{ choices }] = await stepsOf(toml)
      expect(choices).toHaveLength(2)
      for (const { line } of choices) expect(await stepsOf(`${line}\n${toml}`)).toEqual([])
    }
  )

  it.each(["", bridge(`direction = "both"`), bridge(`remote_prefix = "b/"`)])("do not ask about %s", async (toml) => {
    expect(await stepsOf(toml)).toEqual([])
  })
})
