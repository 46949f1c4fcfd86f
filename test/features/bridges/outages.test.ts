// A bridge under load while the link fails and either broker is killed: no acknowledged message is missing, nothing of
// QoS 2 comes twice, and each publisher's messages keep their order. CRASH_ROUNDS rounds with CRASH_SEED, which is printed.
// The default is 1, `make test-seeds` has 3, and `make test-crash` has 30.
// BRIDGE=mosquitto tries the test itself with Mosquitto's bridge.
import { randomInt } from "node:crypto"
import { setTimeout as delay } from "node:timers/promises"
import { describe, expect, it } from "vitest"
import { seeded } from "../../base/otp/turns.ts"
import { hasManySeeds } from "../../support/manySeeds.ts"
import { BridgeTraffic } from "./support/BridgeTraffic.ts"
import { bridgeSettings } from "./support/bridgeSettings.ts"
import type { Relay } from "../../support/Relay.ts"
import { type Make, RestartedBroker } from "./support/RestartedBroker.ts"

const rounds = Number(process.env["CRASH_ROUNDS"] ?? (hasManySeeds ? 3 : 1))
const seed = Number(process.env["CRASH_SEED"] ?? randomInt(1_000_000))
const bridging: Make = process.env["BRIDGE"] === "mosquitto" ? "mosquitto" : "emqttd"
const timeout = 120_000 + rounds * 60_000

/** What must be found. */
const nothing = { lost: [], doubled: [], disordered: [], sessionsLost: [] }
/** The first few of each tell enough. */
const shown = (findings: object): object =>
  Object.fromEntries(Object.entries(findings).map(([kind, all]) => [kind, Array.isArray(all) ? all.slice(0, 5) : all]))

/** A kill follows a fault of the link, so messages wait on both sides when a broker dies. */
const faults: ReadonlyArray<(link: Relay) => void> = [
  (link) => link.refuse(),
  (link) => link.stall(),
  (link) => void (link.delayMillis = 50)
]

const calm = (link: Relay): void => {
  link.delayMillis = 0
  link.restore()
}

describe(`outages under load, seed ${seed}`, () => {
  it.each(["5", "3.1.1"] as const)(`MQTT %s: ${rounds} rounds`, { timeout }, async (protocol) => {
    const random = seeded(seed)
    const far = await RestartedBroker.start("emqttd")
    const mappings = [
      { filter: "load/out/#", direction: "out" },
      { filter: "load/in/#", direction: "in" }
    ] as const
    const settings = bridgeSettings(bridging, { name: "far", port: far.link.port, protocol, mappings })
    const near = await RestartedBroker.start(bridging, settings)
    const traffic = new BridgeTraffic([
      { broker: near, name: "out", reads: ["in"] },
      { broker: far, name: "in", reads: ["out"] }
    ])
    try {
      await traffic.begin()
      for (let round = 1; round <= rounds; round++) {
        const killed = random(2) === 0 ? near : far
        const fault = random(faults.length)
        traffic.publish()
        await delay(random(500))
        faults[fault]?.(far.link)
        await delay(random(500))
        // The link may be well again before the kill, or after it.
        const isCalmBefore = random(2) === 0
        if (isCalmBefore) {
          calm(far.link)
          await delay(random(500))
        }
        await killed.kill()
        await traffic.restart(killed)
        calm(far.link)
        const findings = await traffic.settle()
        const what = `round ${round}, fault ${fault}, ${
          killed === near ? "the broker with the bridge" : "the remote broker"
        } killed`
        expect(shown(findings), `${what}, seed ${seed}\n${traffic.logs}`).toEqual(nothing)
      }
      const { acknowledged } = traffic
      process.stdout.write(`bridge, MQTT ${protocol}, seed ${seed}: ${acknowledged} messages acknowledged\n`)
      expect(acknowledged).toBeGreaterThan(0)
    } finally {
      traffic.close()
      await near.stop()
      await far.stop()
    }
  })
})
