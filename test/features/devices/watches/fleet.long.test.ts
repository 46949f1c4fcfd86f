// Runs a fleet on two nodes through random installs, failures, flaps, restarts and moves, and compares what a webhook
// hears with what has happened. SEED repeats a run.
import { Effect } from "effect"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { NotifierService } from "../../../../src/features/alerts/channels/NotifierService.ts"
import { devicesOn } from "../../../../src/features/devices/DevicesService.ts"
import { Random } from "../../../mqtt/generators.ts"
import { DurableBroker } from "../../../support/durableBroker.ts"
import { eventually } from "../../../support/eventually.ts"
import { fromToml } from "../../../support/fromToml.ts"
import { jumpClock } from "../../../support/jumpClock.ts"
import type { TestClient } from "../../../support/TestClient.ts"
import { openInbox } from "../../alerts/channels/Inbox.ts"

const seed = Number(process.env["SEED"] ?? 2)

it(`tells each failure once, by name and cause (seed ${seed})`, async () => {
  const random = new Random(seed)
  const inbox = await openInbox()
  const folder = mkdtempSync(join(tmpdir(), "emqttd-fleet-"))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  // Minutes pass here during one request, so a second node with the channel would take over and send it again.
  const survivor = seed % 2 === 0 ? "b" : "a"
  const channel = `channels.ops = { type = "webhook", url = "${inbox.url}", kinds = ["device_missing"] }`
  const member = async (name: string, peer?: string) => {
    const settings = fromToml(
      `cluster.peers = [${peer === undefined ? "" : `"unix:${join(folder, peer)}"`}]
      ${name === survivor ? channel : ""}
      watches.fleet = { devices = ["*"], offline_for = "2m" }`,
      {
        "http.enabled": "false",
        "listeners.ws.enabled": "false",
        "node.name": `${name}@t`,
        "cluster.listen": `unix:${join(folder, name)}`
      }
    )
    const node = await new DurableBroker(settings).start()
    onTestFinished(() => node.stop())
    return node
  }
  const nodes = [await member("a"), await member("b", "a")]
  const linked = () => eventually("the link", () => nodes.every((one) => one.broker.clusteredNode?.links.peers.size))
  await linked()

  const boxed = Array.from({ length: 400 }, (_, at) => `d${at}`)
  for (const name of boxed) devicesOn(nodes[0].broker).name({ name, display_name: `Room ${name}`, tags: [], note: "" })
  const online = new Map<string, { readonly client: TestClient; readonly node: DurableBroker }>()
  const [happened, repairable, returned]: Array<Array<string>> = [[], [], []]
  const isFresh = (id: string) => !happened.some((line) => line.startsWith(`Room ${id} `))
  const told = () =>
    inbox.received.flatMap(({ began }) => began).flatMap(({ affected = [] }) => affected)
      .map(({ cause, name, state }) => `${name} ${state} ${cause}`)

  const connect = async (clientId: string, node = random.one(nodes)) => {
    // Just after a restart, a node can refuse the first attempt of a client that was on the other node before.
    const attempt = () => node.connect(5, { clientId, keepalive: 0 })
    online.set(clientId, { node, client: await attempt().catch(attempt) })
    return clientId
  }
  const install = (count: number, node?: DurableBroker) =>
    Promise.all(boxed.splice(0, count).map((id) => connect(id, node)))
  const unplug = async (id: string, isClean = false) => {
    const { client, node } = online.get(id)!
    online.delete(id)
    await (isClean ? client.disconnect() : client.drop())
    await eventually("it is offline", () => devicesOn(node.broker).find(id)?.isOnline !== true)
  }
  const fail = (ids: ReadonlyArray<string>) =>
    Promise.all(ids.map((id) => {
      const isClean = random.chance(2)
      happened.push(`Room ${id} offline ${isClean ? "clean_disconnect" : "connection_lost"}`)
      return unplug(id, isClean)
    }))
  const pass = async (steps: number) => {
    while (steps-- > 0) {
      for (const { broker } of nodes) jumpClock(broker, 30_000)
      for (const { broker } of nodes) await Effect.runPromise(broker.monitor.look)
    }
  }
  const settle = async (what: string) => {
    await pass(6)
    await eventually(`the news of ${what}`, async () => told().length >= happened.length || void await pass(1))
    // A node that stops before it has the response sends the notification again.
    const isIdle = ({ broker }: DurableBroker) => broker.extensions.get(NotifierService)?.list()[0]?.waiting === 0
    await eventually("nothing waits", async () => nodes.some(isIdle) || void await pass(1))
    expect(told().sort(), what).toEqual(happened.toSorted())
  }
  const any = () => random.one([...online.keys()].filter(isFresh))
  const idsOn = (node: DurableBroker) => [...online].flatMap(([id, one]) => one.node === node ? id : [])

  const events = {
    install: () => install(5),
    failure: () => {
      repairable.push(any())
      return fail(repairable.slice(-1))
    },
    outage: async () => fail(await install(25, random.one(nodes))),
    repair: () => Promise.all(repairable.splice(0, 1).map(async (id) => returned.push(await connect(id)))),
    move: async () => {
      const id = any()
      const other = nodes.find((node) => node !== online.get(id)?.node)
      await unplug(id, true)
      await connect(id, other)
    },
    flapping: async () => {
      const node = random.one(nodes)
      const [id] = await install(1, node)
      for (let drop = 0; drop < 6; drop++) {
        await unplug(id)
        jumpClock(node.broker, 10)
        await connect(id, node)
      }
      happened.push(`Room ${id} flapping connection_lost`)
      returned.push(id)
    },
    restart: async () => {
      const node = random.one(nodes)
      await node.restart()
      await linked()
      await Promise.all(idsOn(node).map((id) => connect(id, node)))
    }
  }
  await install(16)
  const plan = [...Object.entries(events), ...Object.entries(events)]
  while (plan.length > 0) {
    const [[name, run]] = plan.splice(random.below(plan.length), 1)
    await run()
    await settle(name)
  }

  for (let round = 0; round < 6; round++) {
    await fail(await install(20, nodes[0]))
    await settle("more failures than there are alert slots")
  }
  await events.failure()
  await settle("a further failure")

  // A device that has flapped within ten minutes keeps its alert.
  const ended = () => inbox.received.flatMap((one) => one.ended).map(({ subject }) => subject).sort()
  await eventually("the ends", async () => ended().length >= returned.length || void await pass(1))
  const isListedOnce = (id: string) => nodes.some(({ broker }) => devicesOn(broker).find(id) === undefined)
  await eventually("the moves are complete", () => [...online.keys()].every(isListedOnce))
  await pass(1)
  const [lost] = nodes.splice(survivor === "b" ? 0 : 1, 1)
  happened.push(...idsOn(lost).map((id) => `Room ${id} offline node_down`))
  await lost.end()
  await settle("the loss of a node")
  expect(ended()).toEqual(returned.sort())
}, 120_000)
