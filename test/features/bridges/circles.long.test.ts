// Three brokers in a ring, each with a bridge to the next one in both directions, and two parallel bridges between the same
// brokers. There are several ways from each broker to each other one. Under load, while a link fails and a broker is
// killed, every subscriber still gets each message. It gets it once, except that a killed broker has forgotten which
// messages came the other way before. test/features/bridges/loops.long.test.ts has more shapes, without faults.
import { setTimeout as delay } from "node:timers/promises"
import { describe, expect, it } from "vitest"
import { eventually } from "../../support/eventually.ts"
import { BridgeTraffic } from "./support/BridgeTraffic.ts"
import { type BridgeOptions, bridgeSettings } from "./support/bridgeSettings.ts"
import { Relay } from "../../support/Relay.ts"
import { RestartedBroker } from "./support/RestartedBroker.ts"

const nothing = { lost: [], doubled: [], disordered: [], sessionsLost: [] }
const shown = (findings: object): object =>
  Object.fromEntries(Object.entries(findings).map(([kind, all]) => [kind, Array.isArray(all) ? all.slice(0, 5) : all]))

const mappings = [{ filter: "load/#", direction: "both" }] as const

/**
 * `bridges`: for each broker, the numbers of the brokers that it connects to. Each bridge has an address of its own: the
 * check of the settings refuses two bridges to the same one.
 */
const start = async (bridges: ReadonlyArray<ReadonlyArray<number>>) => {
  const links = await Promise.all(bridges.map(() => Relay.start()))
  const brokers: Array<RestartedBroker> = []
  const paths: Array<Relay> = []
  for (const [index, remotes] of bridges.entries()) {
    const options: Array<BridgeOptions> = []
    for (const [number, remote] of remotes.entries()) {
      const path = await Relay.start(links[remote]?.port)
      paths.push(path)
      options.push({ name: `to${remote}x${number}`, port: path.port, mappings })
    }
    brokers.push(await RestartedBroker.start("emqttd", bridgeSettings("emqttd", ...options), links[index]))
  }
  return { brokers, paths }
}

describe("several ways between brokers", () => {
  it.each([
    ["a ring of three", [[1], [2], [0]]],
    ["two parallel bridges", [[1, 1], []]],
    ["two brokers that both have a bridge", [[1], [0]]]
  ])("%s: each message arrives once, in order", async (_, bridges) => {
    const { brokers, paths } = await start(bridges)
    const names = brokers.map((_, index) => `b${index}`)
    const traffic = new BridgeTraffic(
      brokers.map((broker, index) => ({ broker, name: `b${index}`, reads: names }))
    )
    const settled = async (when: string) => {
      const findings = shown(await traffic.settle())
      expect(findings, `${when}\n${traffic.logs}`).toEqual(
        when === "a broker was killed" ? { ...nothing, doubled: expect.anything() } : nothing
      )
    }
    const [, second] = brokers
    try {
      // A bridge that subscribes under load begins in the middle of the stream, and can overtake the other way.
      await eventually(
        "all bridges are connected",
        () => brokers.every(({ log }, index) => log.split("bridge connected").length > bridges[index].length)
      )
      await traffic.begin()
      traffic.publish()
      await delay(300)
      await settled("without faults")
      traffic.publish()
      await delay(100)
      paths[0]?.refuse()
      await delay(300)
      paths[0]?.restore()
      await settled("a link was cut")
      traffic.publish()
      await delay(200)
      if (second !== undefined) {
        await second.kill()
        await traffic.restart(second)
      }
      await settled("a broker was killed")
    } finally {
      traffic.close()
      for (const broker of brokers) await broker.stop()
      for (const path of paths) path.close()
    }
  })
})
