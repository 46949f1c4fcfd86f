// A bridge waits while a transfer moves, gives up on a silent link, and says so if it gets no message across.
import { randomBytes } from "node:crypto"
import { describe, expect, it, onTestFinished } from "vitest"
import { BridgesService } from "../../../src/features/bridges/BridgesService.ts"
import { get } from "../../manage/config/calls.ts"
import { onlyIf } from "../../support/applicable.ts"
import { BridgedBrokers } from "../../support/bridgedBrokers.ts"
import { eventually } from "../../support/eventually.ts"
import type { Direction } from "../../support/Relay.ts"
import { slowLink, SteppedClock } from "../../support/slowLink.ts"

/** The bridge carries "up/#" from the near broker to the far one, and "down/#" back. */
const start = async (direction: Direction) => {
  const brokers = new BridgedBrokers()
  onTestFinished(() => brokers.stop())
  await brokers.start(2, [])
  const [near, far] = [brokers.at(0), brokers.at(1)]
  const [clock, farClock] = [new SteppedClock(near.broker), new SteppedClock(far.broker)]
  const step = clock.step.bind(clock)
  clock.step = (millis) => [step(millis), farClock.step(millis)]
  const link = await slowLink(clock, brokers.ports[1] ?? 0, direction)
  const topics = [{ filter: "up/#", direction: "out", qos: 1 }, { filter: "down/#", direction: "in", qos: 1 }] as const
  await brokers.connect([{ from: 0, to: `mqtt://${link.host}`, topics }])
  const bridge = () => near.broker.extensions.get(BridgesService)?.list()[0]
  const status = () => bridge()?.connections[0]
  const atFar = () => far.broker.sessions.get(status()?.clientId ?? "")
  await eventually("the bridge has subscribed", () => atFar()?.subscriptions?.get("down/#") !== undefined)
  const [from, to] = direction === "up" ? [near, far] : [far, near]
  const [sender, receiver] = [await from.connect(5, { keepalive: 0 }), await to.connect(5, { keepalive: 0 })]
  await receiver.subscribe(`${direction}/#`)
  const send = (name: string, payload: Buffer | string) => sender.publish(`${direction}/${name}`, payload, { qos: 1 })
  const untilPassed = (bytes: number) => {
    const total = link.passed[direction] + bytes
    return eventually("the transfer is under way", () => link.passed[direction] > total)
  }
  const untilReconnected = async () => {
    const { connections } = link
    await eventually("the bridge is back", () => {
      if (status()?.state === "waiting") clock.step(500)
      return link.connections > connections && status()?.state === "connected"
    })
  }
  return { bridge, clock, link, near, receiver, send, status, untilPassed, untilReconnected }
}

describe.each(["up", "down"] as const)("a message on its way %s", (direction) => {
  const onLinux = onlyIf(process.platform === "linux")

  it("arrives on one connection, although it outlasts answer_timeout and the keep alive", onLinux, async () => {
    const { link, receiver, send, status } = await start(direction)
    const picture = randomBytes(2_500_000)
    await send("picture", picture)
    await send("alarm", "fire")
    expect(picture.equals((await receiver.receive("publish")).payload as Buffer)).toBe(true)
    await receiver.receive("publish", { payload: "fire" })
    expect([link.connections, status()?.state, status()?.reason]).toEqual([1, "connected", ""])
  })

  it("is repeated after a silent cut", onLinux, async () => {
    const { bridge, clock, link, receiver, send, status, untilPassed, untilReconnected } = await start(direction)
    await send("picture", randomBytes(2_000_000))
    await untilPassed(200_000)
    link.cut()
    // The last bytes may arrive at any second of this clock. LinkProgress.test.ts checks the exact times.
    expect(await clock.secondsUntil(() => bridge()?.reconnects === 1, 600)).toBeLessThan(Infinity)
    expect(status()?.failure).toContain("does not respond any more")
    await untilReconnected()
    await receiver.receive("publish", { topic: `${direction}/picture` })
  })

  it("raises an alert if each connection breaks before it is across, and is not dropped", onLinux, async () => {
    const { bridge, link, near, receiver, send, status, untilPassed, untilReconnected } = await start(direction)
    const alerts = async () => JSON.stringify(await get(near, "alerts"))
    await send("picture", randomBytes(2_000_000))
    const breakOnce = async () => {
      await untilPassed(250_000)
      link.disconnect()
      await untilReconnected()
    }
    for (let round = 0; round < 6; round++) await breakOnce()
    expect(status()?.reason).toMatch(/^no progress: 6 connections in a row ended before a/)
    // The connections go on breaking, because the message could otherwise be across before the response comes.
    let isAsking = true
    const response = alerts().finally(() => isAsking = false)
    do await breakOnce()
    while (isAsking)
    expect(await response).toContain("bridge_stalled")
    await receiver.receive("publish", { topic: `${direction}/picture` })
    await eventually("the bridge makes progress", () => status()?.reason === "")
    expect(bridge()?.dropped).toEqual({})
  })
})
