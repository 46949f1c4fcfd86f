// A bridge keeps its subscriptions at the remote broker right, at whichever packet the link breaks.
import { Effect } from "effect"
import { expect, it, onTestFinished } from "vitest"
import { type RemoteFilters, RemoteSubscriptions } from "../../../src/features/bridges/RemoteSubscriptions.ts"
import { remoteLimits } from "../../../src/features/bridges/settings/remoteLimits.ts"
import { FrameReader } from "../../../src/mqtt/FrameReader.ts"
import { ReasonCode } from "../../../src/mqtt/ReasonCode.ts"
import { bridgeSettings } from "../../support/bridgedBrokers.ts"
import { bytes } from "../../support/bytes.ts"
import { eventually } from "../../support/eventually.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { Relay } from "../../support/Relay.ts"
import { BridgesService } from "../../../src/features/bridges/BridgesService.ts"

const firstByte = { connack: 0x20, subscribe: 0x82, unsubscribe: 0xa2 }

/** Returns a test for `breaksAt` that is true for the first packet of this type only. */
const first = (type: keyof typeof firstByte) => {
  let seen = 0
  return (chunk: Buffer) => chunk[0] === firstByte[type] && seen++ === 0
}

const start = async (prepare: (link: Relay) => void = () => {}) => {
  const remote = await startInnerBroker()
  const link = await Relay.start(remote.broker.addresses[0]?.port)
  prepare(link)
  const bridges = (filter: string) => [
    bridgeSettings("b", `mqtt://127.0.0.1:${link.port}`, [{ filter, direction: "in" }, { filter: "out" }], {
      clientId: "bridge"
    })
  ]
  const here = await startInnerBroker((settings) => ({ ...settings, bridges: bridges("in") }))
  onTestFinished(async () => {
    await here.stop()
    link.close()
    await remote.stop()
  })
  const count = (text: string) => here.lines.filter((line) => line.includes(text)).length
  return {
    link,
    remote,
    change: (filter: string) =>
      Effect.runPromise(
        here.broker.extensions.of(BridgesService).apply({ ...here.broker.services.settings, bridges: bridges(filter) })
      ),
    /** Returns the filters at the remote when a message has crossed connection number `n` and was acknowledged. */
    filtersAfter: async (n: number) => {
      await eventually(`connection ${n}`, () => count("bridge connected") >= n)
      await (await here.connect(5)).publish("out", "", { qos: 1 })
      await eventually("the acknowledgement of the remote broker", () => here.session("bridge:b").pending === 0)
      return remote.session("bridge").subscriptions?.topicFilters() ?? []
    }
  }
}

it("repeats a SUBSCRIBE that was lost", async () => {
  const { filtersAfter } = await start((link) => (link.breaksAt = first("subscribe")))
  expect(await filtersAfter(2)).toEqual(["in"])
})

it("repeats an UNSUBSCRIBE that was lost", async () => {
  const { change, filtersAfter, link } = await start()
  await filtersAfter(1)
  link.breaksAt = first("unsubscribe")
  await change("other")
  expect(await filtersAfter(3)).toEqual(["other"])
})

it("subscribes again if the remote broker has a new session and its CONNACK was lost", async () => {
  const { filtersAfter, link, remote } = await start()
  await filtersAfter(1)
  link.refuse()
  await (await remote.connect(5, { clientId: "bridge", clean: true })).disconnect()
  link.breaksAt = first("connack")
  link.restore()
  expect(await filtersAfter(2)).toEqual(["in"])
})

it("does not repeat a SUBSCRIBE that the remote broker has confirmed", async () => {
  const { filtersAfter, link, remote } = await start()
  await filtersAfter(1)
  let repeated = 0
  link.breaksAt = (chunk) => {
    if (chunk[0] === firstByte.subscribe) repeated++
    return false
  }
  remote.connection("bridge").post({ _tag: "Close", reasonCode: ReasonCode.AdministrativeAction, reason: "test" })
  expect([await filtersAfter(2), repeated]).toEqual([["in"], 0])
})

it("asks again only for the filter that the remote broker has refused", () => {
  const atRemote: RemoteFilters = new Map()
  const filters = new Map([["granted", 1], ["refused", 1]] as const)
  const wanted = { atRemote, filters, remoteLimits: remoteLimits(bridgeSettings("b", "", []).peer) }
  const offer = { maximumPacketSize: 100, sharedAvailable: true, wildcardAvailable: true }
  const subscriptions = new RemoteSubscriptions(wanted, 4)
  expect([...subscriptions.requests({ ...offer, sessionPresent: false })]).toHaveLength(1)
  const suback = new FrameReader(100)
  suback.push(bytes("90 04 ff ff 01 80"))
  suback.next()
  expect(subscriptions.onSuback(suback)).toEqual([{ topicFilter: "refused", reasonCode: 0x80 }])
  const again = Buffer.concat([...new RemoteSubscriptions(wanted, 4).requests({ ...offer, sessionPresent: true })])
  expect([again.includes("granted"), again.includes("refused")]).toEqual([false, true])
})
