// Watches on real brokers: devices, topics, restarts, steps of the clock, and two nodes.
import { Effect } from "effect"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import type { Broker } from "../../../../src/app/Broker.ts"
import { activeRows } from "../../../../src/manage/health/alertRows.ts"
import { awaitBatch } from "../../../../src/store/whenCommitted.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { DurableBroker } from "../../../support/durableBroker.ts"
import { eventually } from "../../../support/eventually.ts"
import { fromToml } from "../../../support/fromToml.ts"
import { startInnerBroker } from "../../../support/innerBroker.ts"
import { runInProcess } from "../../../cli/runInProcess.ts"
import { addTenant, loginOf } from "../../tenants/support.ts"
import { jumpClock } from "../../../support/jumpClock.ts"
import { WatcherService } from "../../../../src/features/devices/watches/WatcherService.ts"
import { devicesOn } from "../../../../src/features/devices/DevicesService.ts"

interface Node {
  readonly broker: Broker
}

const quiet = { "http.enabled": "false", "listeners.ws.enabled": "false" }
const pumps = `[watches.pumps]\ndevices = ["pump-*"]\ntags = ["cellar"]\noffline_for = "10m"\n`
const meters = `[watches.meters]\ndevices = ["meter"]\nno_message_for = "10m"\n`
const zigbee = `[watches.zigbee]\ntopics = ["z/+"]\nexcept = ["z/button"]\nno_message_for = "10m"\n`

const start = async (toml: string) => {
  const node = await new DurableBroker(fromToml(toml, quiet)).start()
  onTestFinished(() => node.stop())
  return node
}

const jump = ({ broker }: Node, minutes: number) => {
  jumpClock(broker, minutes * 60_000)
  broker.services.scheduler.refresh()
}

const scan = async ({ broker }: Node) => {
  const { findings } = broker.extensions.get(WatcherService) ?? {}
  if (findings !== undefined) await Effect.runPromise(findings)
}

/** Lets the time pass in steps that are no pause of the process. */
const pass = async (minutes: number, ...nodes: ReadonlyArray<Node>) => {
  for (const node of nodes) await scan(node)
  for (let minute = 0; minute < minutes; minute++) {
    for (const node of nodes) jump(node, 1)
    for (const node of nodes) await scan(node)
  }
}

const alerts = async (node: Node) => {
  await scan(node)
  await Effect.runPromise(node.broker.monitor.look)
  return activeRows(node.broker).filter(({ kind }) => kind === "device_missing" || kind === "topic_silent")
}

const late = async (node: Node) => (await alerts(node)).map(({ subject }) => subject).sort()

const counts = async (node: Node) =>
  (await adminCall(node, "GET", "/api/v1/watches")).body.watches.map((one) => `${one.name} ${one.late}/${one.covered}`)

const connect = (node: Pick<DurableBroker, "connect">, clientId: string) => node.connect(5, { clientId, keepalive: 0 })

const visit = async (node: Node & Pick<DurableBroker, "connect">, clientId: string) => {
  await (await connect(node, clientId)).disconnect()
  await eventually("it is offline", () => devicesOn(node.broker).find(clientId)?.isOnline === false)
}

const committed = ({ broker: { services: { journal } } }: Node) =>
  Effect.runPromise(awaitBatch(journal, journal.barrier()))

describe("one node", () => {
  it("reports a device that is offline, by pattern or tag, until it is back", async () => {
    const node = await start(pumps)
    await adminCall(node, "PUT", "/api/v1/devices/boiler", { display_name: "Old boiler", tags: ["cellar"] })
    await adminCall(node, "PUT", "/api/v1/devices/new", { tags: ["cellar"] })
    for (const clientId of ["pump-1", "boiler", "phone"]) await visit(node, clientId)
    await connect(node, "pump-2")
    await pass(9, node)
    expect([await late(node), await counts(node)]).toEqual([[], ["pumps 0/4"]])
    await pass(2, node)
    expect(await counts(node)).toEqual(["pumps 3/4"])
    expect((await alerts(node)).map(({ message }) => message.replace(/\d{4}-.* UTC/, "TIME")).sort()).toEqual([
      "The device Old boiler (boiler) is offline since TIME: it has disconnected by itself. The watch pumps allows 10m.",
      "The device pump-1 is offline since TIME: it has disconnected by itself. The watch pumps allows 10m."
    ])
    await connect(node, "boiler")
    expect(await late(node)).toEqual(["pump-1"])
    expect(activeRows(node.broker).filter(({ kind }) => kind === "devices_not_installed"))
      .toMatchObject([{ subject: "pumps", message: "1 of 4 devices is not installed yet." }])
  })

  it("finds the device of a tenant by its exact name", async () => {
    const node = await start(`[watches.named]\ndevices = ["acme/meter", "acme/absent"]\noffline_for = "10m"`)
    await addTenant(node, "acme", ["dev"])
    const meter = await node.connect(5, { clientId: "meter", keepalive: 0, ...loginOf("acme", "dev") })
    await pass(11, node)
    expect(await counts(node)).toEqual(["named 1/2"])
    await meter.disconnect()
    await eventually("it is offline", () => node.broker.sessions.clientCount === 0)
    await pass(11, node)
    expect((await alerts(node)).map(({ message }) => message.replace(/ since .*/, "")).sort())
      .toEqual(["The device meter is offline"])
  })

  it("raises the alert while nobody looks", async () => {
    const node = await start(`[watches.fast]\ndevices = ["absent"]\noffline_for = "20s"`)
    const { log } = node.broker.services
    await visit(node, "absent")
    expect(await late(node)).toEqual([])
    jump(node, 0.4)
    await eventually("the alert", () => {
      node.broker.monitor.onTimer()
      return log.alerts.active.some(({ subject }) => subject === "absent")
    })
  })

  it("calls a connected device without messages silent", async () => {
    const node = await start(meters)
    const state = async () => (await adminCall(node, "GET", "/api/v1/devices/meter")).body.state
    const meter = await connect(node, "meter")
    await pass(6, node)
    await meter.publish("m", "1", { qos: 1 })
    await pass(9, node)
    expect([await late(node), await state()]).toEqual([[], "online"])
    await pass(2, node)
    expect([await late(node), await state()]).toEqual([["meter"], "silent"])
    await meter.publish("m", "2", { qos: 1 })
    expect([await state(), await late(node)]).toEqual(["online", []])
  })

  it("keeps a watched device from expiring", async () => {
    const node = await start(pumps)
    for (const clientId of ["pump-1", "phone"]) await visit(node, clientId)
    jump(node, 48 * 60)
    const devices = devicesOn(node.broker)
    Array.from(devices.expire())
    expect([devices.find("pump-1")?.clientId, devices.find("phone")]).toEqual(["pump-1", undefined])
  })

  it("watches each topic, with ctl, and is no subscriber", async () => {
    const node = await start("")
    const socket = join(node.broker.currentSettings.node.dataDir, "emqttd.sock")
    const ctl = (words: string) => runInProcess(["ctl", "watches", ...words.split(" "), "--socket", socket])
    const gateway = await connect(node, "gateway")
    await gateway.publish("z/old", "1", { qos: 1, retain: true })
    expect(node.broker.extensions.get(WatcherService)).toBeUndefined()
    for (const words of ["add z --topic z/+", "add z --offline-for 1m", "add z.z --tag a --offline-for 1m"]) {
      expect((await ctl(words)).code, words).toBe(2)
    }
    expect((await ctl("add z --topic z/+ --offline-for 1m")).stderr).toMatch(/only for devices/)
    expect((await ctl("add z --topic z/+ --except z/button --no-message-for 10m")).code).toBe(0)
    for (const topic of ["z/door", "z/lamp", "z/button", "z/lamp/set"]) await gateway.publish(topic, "1", { qos: 1 })
    expect([node.broker.counters.messages_no_subscribers_total, node.broker.services.router.subscriptionCount])
      .toEqual([5, 0])
    await pass(6, node)
    await gateway.publish("z/lamp", "2", { qos: 1 })
    await pass(5, node)
    expect(await late(node)).toEqual(["z/door", "z/old"])
    expect((await ctl("list")).stdout).toMatch(/^z +- +10m +3 +2 +z\/\+, not z\/button$/m)
    expect((await ctl("topics --late")).stdout.match(/^z\/\w+/gm)).toEqual(["z/door", "z/old"])

    expect([(await ctl("forget z/old")).stdout, (await ctl("forget z/old")).code]).toEqual(["forgotten: 1\n", 1])
    await node.crash()
    expect(await counts(node)).toEqual(["z 1/2"])
    await adminCall(node, "PATCH", "/api/v1/config", { unset: ["watches.z"] })
    expect([await late(node), node.broker.observers.messageAccepted]).toEqual([[], null])
  })

  it("forgets a topic whose retained message is deleted", async () => {
    const node = await start(zigbee)
    await (await connect(node, "gateway")).publish("z/door", "1", { qos: 1, retain: true })
    await pass(11, node)
    expect(await late(node)).toEqual(["z/door"])
    await adminCall(node, "DELETE", "/api/v1/retained/z%2Fdoor")
    expect([await late(node), await counts(node)]).toEqual([[], ["zigbee 0/0"]])
  })

  for (const stop of ["restart", "crash"] as const) {
    it(`keeps alerts and topics over a ${stop}, and does not count its downtime`, async () => {
      const node = await start(pumps + zigbee)
      const gateway = await connect(node, "gateway")
      await gateway.publish("z/dead", "1", { qos: 1 })
      await adminCall(node, "PUT", "/api/v1/devices/dead", { tags: ["cellar"] })
      await visit(node, "dead")
      await pass(8, node)
      await gateway.publish("z/dying", "1", { qos: 1 })
      await adminCall(node, "PUT", "/api/v1/devices/dying", { tags: ["cellar"] })
      await visit(node, "dying")
      await pass(3, node)
      const before = await alerts(node)
      expect(before.map(({ subject }) => subject).sort()).toEqual(["dead", "z/dead"])
      await committed(node)

      // The system clock has to follow the broker's, or the downtime is unknown.
      const realNow = Date.now
      const system = vi.spyOn(Date, "now").mockImplementation(() => realNow() + 11 * 60_000)
      onTestFinished(() => system.mockRestore())
      await node[stop]()
      jump(node, 300)
      await pass(9, node)
      expect(await late(node)).toEqual(["dead", "z/dead"])
      expect(node.broker.services.log.alerts.ended.filter(({ subject }) => subject.endsWith("dead"))).toEqual([])
      await pass(2, node)
      expect(await late(node)).toEqual(["dead", "dying", "z/dead", "z/dying"])
    })
  }

  it("misses a device whose entry a crash has lost, unless it was removed", async () => {
    const node = await start(`${pumps}[watches.vital]\ndevices = ["*-1"]\noffline_for = "10m"\nseverity = "error"`)
    for (const clientId of ["pump-1", "pump-2"]) await connect(node, clientId)
    await scan(node)
    await adminCall(node, "DELETE", "/api/v1/devices/pump-2")
    await scan(node)
    await committed(node)
    await node.crash()
    await pass(11, node)
    expect(await alerts(node))
      .toMatchObject([{ subject: "pump-1", severity: "error", affected: [{ cause: "broker_crashed", name: null }] }])
  })

  it("keeps an outage of more topics than one record holds over a restart", async () => {
    const node = await start(zigbee)
    const gateway = await connect(node, "gateway")
    for (let at = 1_200; at > 0; at--) await gateway.publish(`z/${at}`, "1", { qos: at === 1 ? 1 : 0 })
    await pass(11, node)
    const [{ id }] = await alerts(node)
    await node.restart()
    expect(await alerts(node)).toMatchObject([{ id, subject: "(watch zigbee)", count: 1_200 }])
  })

  it("ignores steps of the system clock, and writes nothing without a change", async () => {
    const node = await start(pumps + zigbee)
    await (await connect(node, "pump-1")).publish("z/door", "1", { qos: 1 })
    await visit(node, "pump-2")
    await pass(1, node)
    const realNow = Date.now
    const system = vi.spyOn(Date, "now").mockImplementation(() => realNow() + 86_400_000)
    onTestFinished(() => system.mockRestore())
    expect(await late(node)).toEqual([])
    system.mockRestore()

    await pass(10, node)
    let writes = 0
    node.broker.services.journal.onRecord((kind) => writes += Number(kind.startsWith("watch")))
    await pass(180, node)
    expect([await late(node), writes]).toEqual([["pump-2", "z/door"], 0])
  })
})

describe("two nodes", () => {
  const startPair = async (toml: string) => {
    const folder = mkdtempSync(join(tmpdir(), "emqttd-watches-"))
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
    const member = async (name: string, peers: string) => {
      const flags = { ...quiet, "node.name": `${name}@t`, "cluster.listen": `unix:${join(folder, name)}` }
      const inner = await startInnerBroker(fromToml(`cluster.peers = [${peers}]\n${toml}`, flags))
      onTestFinished(inner.stop)
      return inner
    }
    const [a, b] = [await member("a", ""), await member("b", `"unix:${join(folder, "a")}"`)]
    await eventually("the link", () => [a, b].every(({ broker }) => broker.clusteredNode?.links.peers.size === 1))
    return { a, b }
  }
  const short = (toml: string) => toml.replaceAll("10m", "1h")

  it("a device or a publisher that moves is not late", async () => {
    const { a, b } = await startPair(short(pumps + zigbee))
    const first = await connect(a, "pump-1")
    for (const topic of ["z/moves", "z/stops"]) await first.publish(topic, "1", { qos: 1 })
    await first.disconnect()
    await visit(b, "pump-2")
    await pass(40, a, b)
    await (await connect(b, "pump-1")).publish("z/moves", "2", { qos: 1 })
    await pass(25, a, b)
    expect([await late(a), await late(b)]).toEqual([["z/stops"], ["pump-2", "z/stops"]])
    expect([await counts(a), await counts(b)]).toEqual([["pumps 0/0", "zigbee 1/2"], ["pumps 1/2", "zigbee 1/2"]])

    await connect(a, "pump-2")
    await adminCall(a, "POST", "/api/v1/watches/topics/forget", { filter: "z/stops" })
    expect([await late(a), await late(b)]).toEqual([[], []])
  })

  it("the devices and topics of a lost node get the full time", async () => {
    const { a, b } = await startPair(short(pumps + zigbee))
    await (await connect(b, "boiler")).publish("z/door", "1", { qos: 1 })
    await adminCall(b, "PUT", "/api/v1/devices/boiler", { tags: ["cellar"] })
    await eventually("a has the label", () => devicesOn(a.broker).labels.find("boiler") !== undefined)
    await pass(50, a, b)
    await b.end()
    await eventually("the link is down", () => a.broker.clusteredNode?.links.peers.size === 0)
    await pass(55, a)
    expect(await late(a)).toEqual([])
    await pass(10, a)
    expect(await late(a)).toEqual(["boiler", "z/door"])
  })

  it("says how many devices of a lost node a pattern does not see", async () => {
    const { a, b } = await startPair(`${pumps}${meters}[watches.none]\ndevices = ["x*"]\noffline_for = "1h"`)
    for (const clientId of ["pump-1", "pump-2", "meter"]) await connect(b, clientId)
    await scan(b)
    await b.end()
    await eventually("the link is down", () => a.broker.clusteredNode?.links.links.size === 0)
    await alerts(a)
    expect(activeRows(a.broker).filter(({ kind }) => kind === "watch_incomplete").map(({ message }) => message))
      .toEqual(["The watch pumps cannot see 2 devices of b@t, unless they connect to another node."])
  })
})

it("only a device that has returned ends its alert as one that is back", async () => {
  const node = await start(pumps + zigbee)
  for (const clientId of ["pump-1", "pump-2"]) await visit(node, clientId)
  await (await connect(node, "gateway")).publish("z/old", "1", { qos: 1 })
  await pass(12, node)
  expect(await late(node)).toEqual(["pump-1", "pump-2", "z/old"])
  await connect(node, "pump-1")
  await adminCall(node, "DELETE", "/api/v1/devices/pump-2")
  await adminCall(node, "POST", "/api/v1/watches/topics/forget", { filter: "z/old" })
  expect(await late(node)).toEqual([])
  const back = node.broker.services.log.alerts.ended.flatMap(({ own }) => own?.affected ?? [])
  expect(back.map(({ subject }) => subject)).toEqual(["pump-1"])
})

it("after a crash, ctl does not claim to know when a device has last published", async () => {
  const node = await start(meters)
  const meter = await connect(node, "meter")
  await adminCall(node, "PUT", "/api/v1/devices/meter", { note: "stored at once" })
  await committed(node)
  await meter.publish("m", "1", { qos: 1 })
  await node.crash()
  const { stdout } = await runInProcess([
    "ctl",
    "devices",
    "show",
    "meter",
    "--data",
    node.broker.currentSettings.node.dataDir
  ])
  expect(stdout).toMatch(/^last message +none recorded\nlast disconnect +not before \d/m)
})
