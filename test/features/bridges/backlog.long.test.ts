// The messages that wait on either side while the settings of a bridge change.
import { Effect } from "effect"
import { describe, expect, it, onTestFinished } from "vitest"
import { BridgesService } from "../../../src/features/bridges/BridgesService.ts"
import type { BridgeSettings, BridgeTopic } from "../../../src/features/bridges/settings/bridges.ts"
import { listKept } from "../../../src/manage/queues/keptQueues.ts"
import { bridgeSettings } from "../../support/bridgedBrokers.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"

type Topics = ReadonlyArray<Partial<BridgeTopic>>
type How = "reload" | "restart"

const stopped = { start: "manual" } as const

const startRemote = async () => {
  const remote = await new DurableBroker().start()
  onTestFinished(() => remote.stop())
  return remote
}

const addressOf = ({ broker }: DurableBroker) => `mqtt://127.0.0.1:${broker.addresses[0]?.port}`

const publish = async (at: DurableBroker, topic: string, ...payloads: ReadonlyArray<string>) => {
  const client = await at.connect(5)
  for (const payload of payloads) await client.publish(topic, payload, { qos: 1 })
}

/** Returns a function that reads the next messages. Its session outlives restarts. */
const reader = async (at: DurableBroker) => {
  await (await at.durable(5, "reader")).subscribe("#", 1)
  let got: Array<string> = []
  return async (count: number) => {
    const client = await at.durable(5, "reader")
    for (got = []; got.length < count;) {
      const { messageId = 0, payload, topic } = await client.receive("publish")
      client.send({ cmd: "puback", messageId })
      got.push(`${topic} ${payload}`)
    }
    await eventually("all are acknowledged", () => at.broker.sessions.get("reader")?.pending === 0)
    client.drop()
    return got
  }
}

class Site {
  readonly at = new DurableBroker((settings) => ({ ...settings, bridges: this.bridges }))
  private bridges: ReadonlyArray<BridgeSettings> = []
  private readonly how: How

  constructor(how: How) {
    this.how = how
    onTestFinished(() => this.at.stop())
  }

  /** Without a remote broker, the bridge is removed. */
  async set(to?: DurableBroker, topics: Topics = [], more: Partial<BridgeSettings> = {}): Promise<void> {
    const { at } = this
    this.bridges = to === undefined ? [] : [bridgeSettings("b", addressOf(to), topics, more)]
    if (at.broker === undefined) await at.start()
    else if (this.how === "restart") await at.restart()
    else await Effect.runPromise(at.broker.reload({ ...at.broker.currentSettings, bridges: this.bridges }))
  }

  get status() {
    return this.at.broker.extensions.get(BridgesService)?.list()[0]
  }

  get kept() {
    return listKept(this.at.broker)
  }

  connected(): Promise<void> {
    return eventually("the bridge is connected", () => this.status?.connections[0]?.state === "connected")
  }
}

const filtersAt = ({ broker }: DurableBroker, clientId: string) =>
  broker.sessions.get(clientId)?.subscriptions?.topicFilters() ?? []

describe.each(["reload", "restart"] as const)("after a %s", (how) => {
  const out = [{ filter: "s/#", remotePrefix: "plant/" }]

  it.each<[string, boolean, Partial<BridgeTopic>, string]>([
    ["a wrong filter drops nothing", false, { filter: "z/#", remotePrefix: "plant/" }, "plant/s/a"],
    ["a wrong prefix does not redirect the queue", true, { filter: "s/#", remotePrefix: "plnat/" }, "plant/s/a"],
    ["a prefix that was never used is corrected", false, { filter: "s/#", remotePrefix: "hall/" }, "hall/s/a"]
  ])("%s", async (_, wasConnected, changed, topic) => {
    const [site, remote] = [new Site(how), await startRemote()]
    const read = await reader(remote)
    if (wasConnected) await site.set(remote, out).then(() => site.connected())
    await site.set(remote, out, stopped)
    await publish(site.at, "s/a", "1", "2")
    await site.set(remote, [changed], stopped)
    await site.set(remote, [changed])
    expect(await read(2)).toEqual([`${topic} 1`, `${topic} 2`])
    expect(site.status?.dropped).toEqual({})
  })

  const into = [{ filter: "c/#", direction: "in", localPrefix: "in/" }] as const
  const withBacklogThere = async () => {
    const [site, remote] = [new Site(how), await startRemote()]
    await site.set(remote, into, { clientId: "old" })
    const read = await reader(site.at)
    await eventually("it has subscribed", () => filtersAt(remote, "old").length === 1)
    await site.set(remote, into, { clientId: "old", ...stopped })
    await eventually("it has left", () => remote.broker.sessions.get("old")?.connected === false)
    await publish(remote, "c/a", "1", "2")
    return { site, remote, read }
  }

  it("a wrong incoming filter drops nothing that waits at the remote broker, and ends the subscription", async () => {
    const { read, remote, site } = await withBacklogThere()
    await site.set(remote, [{ ...into[0], filter: "z/#" }], { clientId: "old" })
    await eventually("the filter has changed", () => filtersAt(remote, "old").join() === "z/#")
    expect(await read(2)).toEqual(["in/c/a 1", "in/c/a 2"])
  })

  it("a new client id fetches the messages of the old one first, and then leaves its session", async () => {
    const { read, remote, site } = await withBacklogThere()
    await site.set(remote, into, { clientId: "new", answerTimeoutMillis: 3_000 })
    await eventually("the old session has unsubscribed", () => filtersAt(remote, "old").length === 0)
    expect(filtersAt(remote, "new")).toEqual(["c/#"])
    await publish(remote, "c/a", "3")
    await eventually("the old session is left", () => remote.broker.sessions.get("old")?.connected === false)
    expect(await read(3)).toEqual(["in/c/a 1", "in/c/a 2", "in/c/a 3"])
    await site.set(remote, into, { clientId: "old" })
    await eventually("the change is undone", () => `${filtersAt(remote, "old")} ${filtersAt(remote, "new")}` === "c/# ")
  })

  it("clean_start fetches the messages that wait first", async () => {
    const { read, remote, site } = await withBacklogThere()
    await site.set(remote, into, { clientId: "old", cleanStart: true })
    await site.connected()
    expect(await read(2)).toEqual(["in/c/a 1", "in/c/a 2"])
  })

  it("another address fetches the messages at the former one, or warns that it has no login for it", async () => {
    const { read, site } = await withBacklogThere()
    await site.set(await startRemote(), into, { clientId: "old" })
    await site.connected()
    const alerts = site.at.broker.services.log.alerts.active.map(({ kind }) => kind.name)
    if (how === "reload") expect(await read(2)).toEqual(["in/c/a 1", "in/c/a 2"])
    expect(alerts.includes("bridge_limited")).toBe(how === "restart")
  })

  const withKeptQueue = async () => {
    const [site, first, second] = [new Site(how), await startRemote(), await startRemote()]
    const [readFirst, readSecond] = [await reader(first), await reader(second)]
    await site.set(first, out, { ...stopped, connections: 2 })
    await publish(site.at, "s/a", "1", "2")
    await site.set()
    await eventually("the queue is kept", () => site.kept.length === 1)
    await site.set(second, [{ filter: "d/#" }])
    await publish(site.at, "d/a", "3")
    expect(await readSecond(1)).toEqual(["d/a 3"])
    await site.at.restart()
    expect(site.kept).toMatchObject([{ name: "bridge:b", target: addressOf(first), messages: 2, can_resume: true }])
    return { site, first, readFirst, readSecond }
  }

  it("the queue of a removed bridge goes only to its own target", async () => {
    const { first, readFirst, site } = await withKeptQueue()
    await site.set()
    await site.set(first, out)
    expect(await readFirst(2)).toEqual(["plant/s/a 1", "plant/s/a 2"])
    expect(site.kept).toEqual([])
  })

  it("the queue of a removed bridge goes to another target when it is resumed", async () => {
    const { readSecond, site } = await withKeptQueue()
    site.at.broker.sessions.kept.resume("bridge:b", "")
    expect(await readSecond(2)).toEqual(["plant/s/a 1", "plant/s/a 2"])
    await eventually("its sessions have ended", () => site.at.broker.sessions.get("bridge:b") === undefined)
  })
})
