// Paho, MQTT.js and a bridge on a link with 16 kB/s and a round trip of 600 ms, with emqttd and with Mosquitto. emqttd
// must deliver whatever Mosquitto delivers, in at most 1.1 times its time, and with no more connections. All have their
// default time limits, and all cases run at the same time. The first `mosquitto` in PATH is used.
import mqtt, { type IClientOptions, type MqttClient } from "mqtt"
import { execFile, spawn, spawnSync } from "node:child_process"
import * as path from "node:path"
import { createInterface } from "node:readline"
import { setTimeout as delay } from "node:timers/promises"
import { promisify } from "node:util"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { defaultListener } from "../../../src/config/Settings.ts"
import { bridgeDefaults, bridgeTopicDefaults } from "../../../src/features/bridges/settings/bridges.ts"
import { needs } from "../../support/applicable.ts"
import { brokerProgram } from "../../support/brokerCommand.ts"
import { certificates } from "../../support/certificates.ts"
import { eventually } from "../../support/eventually.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { Mosquitto } from "../../support/Mosquitto.ts"
import { Relay } from "../../support/Relay.ts"
import { ended, programAt } from "../../support/serverProcess.ts"
import { wireSettings } from "../../support/Wire.ts"
import { built } from "./Library.ts"

const link = { bytesPerSecond: 16_000, delayMillis: 300 }

/** What has not arrived after this time counts as not delivered. */
const patienceMillis = 200_000

type Scheme = "mqtt" | "mqtts" | "ws"
type Product = "emqttd" | "Mosquitto"
type Ports = Readonly<Record<Scheme, number>>

interface Load {
  readonly title: string
  readonly direction: "up" | "down"
  readonly sizes: ReadonlyArray<number>
  readonly qos?: 0
  readonly scheme?: Scheme
}

interface Result {
  readonly messages: number
  /** Until the last message that has arrived. */
  readonly seconds: number
  readonly connections: number
}

const many = (count: number, bytes: number) => Array.from({ length: count }, () => bytes)

const clientLoads: ReadonlyArray<Load> = [
  { title: "1 MB and a command", direction: "down", sizes: [1_000_000, 4] },
  { title: "1.3 MB", direction: "down", sizes: [1_300_000] },
  { title: "250 × 10 kB", direction: "down", sizes: many(250, 10_000) },
  { title: "250 × 10 kB with QoS 0", direction: "down", sizes: many(250, 10_000), qos: 0 },
  { title: "900 × 100 B", direction: "down", sizes: many(900, 100) },
  { title: "1.3 MB over TLS", direction: "down", sizes: [1_300_000], scheme: "mqtts" },
  { title: "500 kB over WebSocket", direction: "down", sizes: [500_000], scheme: "ws" },
  { title: "1 MB", direction: "up", sizes: [1_000_000] }
]

const bridgeLoads = (["up", "down"] as const).flatMap((direction): ReadonlyArray<Load> => [
  { title: "1 MB and an alarm", direction, sizes: [1_000_000, 4] },
  { title: "2.5 MB", direction, sizes: [2_500_000] },
  { title: "900 × 1 kB", direction, sizes: many(900, 1_000) }
])

const cleanUps: Array<() => unknown> = []
afterAll(async () => {
  for (const cleanUp of cleanUps.reverse()) await cleanUp()
})

const startEmqttd = async (bridgeTo?: Relay, name = "") => {
  const topics = (["out", "in"] as const).map((direction) => (
    { ...bridgeTopicDefaults, filter: `${name}/${direction === "out" ? "up" : "down"}`, direction, qos: 1 as const }
  ))
  const inner = await startInnerBroker((settings) => ({
    ...settings,
    log: { ...settings.log, level: "warning" },
    listeners: (["tcp", "tls", "ws"] as const).map((type) => (
      { ...defaultListener, ...wireSettings(type), name: type, address: "127.0.0.1", port: 0 }
    )),
    bridges: bridgeTo === undefined
      ? []
      : [{ ...bridgeDefaults, name: "far", clientId: name, addresses: [`mqtt://${bridgeTo.host}`], topics }]
  }))
  cleanUps.push(inner.stop)
  const [mqtt = 0, mqtts = 0, ws = 0] = inner.broker.addresses.map(({ port }) => port)
  return { mqtt, mqtts, ws, dataDir: inner.broker.currentSettings.node.dataDir }
}

const startMosquitto = async (bridgeTo?: Relay, name = ""): Promise<Ports> => {
  const bridge = [
    `connection ${name}`,
    `address ${bridgeTo?.host}`,
    `topic ${name}/up out 1`,
    `topic ${name}/down in 1`
  ]
  const server = await Mosquitto.start(bridgeTo === undefined ? [] : bridge)
  cleanUps.push(() => server.stop())
  const [mqtt = 0, ws = 0, mqtts = 0] = server.addresses.map((address) => Number(new URL(address).port))
  return { mqtt, mqtts, ws }
}

const start = { emqttd: startEmqttd, Mosquitto: startMosquitto }

const slowLinkTo = async (port: number): Promise<Relay> => {
  const relay = await Relay.start(port, link)
  cleanUps.push(() => relay.close())
  return relay
}

const connect = async (url: string | number, options: IClientOptions = {}): Promise<MqttClient> => {
  const client = await mqtt.connectAsync(typeof url === "number" ? `mqtt://127.0.0.1:${url}` : url, options)
  cleanUps.push(() => client.end(true))
  return client.on("error", () => {})
}

class Arrivals {
  private messages = 0
  private beganAt = 0
  private lastAt = 0

  readonly add = (): void => {
    this.messages++
    this.lastAt = performance.now()
  }

  async subscribe(client: MqttClient, topic: string, qos: 0 | 1 = 1): Promise<void> {
    await client.on("message", this.add).subscribeAsync(topic, { qos })
  }

  /** Call this when the first message is published. */
  async result({ sizes }: Load, relay: Relay): Promise<Result> {
    this.beganAt = this.lastAt = performance.now()
    while (this.messages < sizes.length && performance.now() - this.beganAt < patienceMillis) await delay(100)
    return { messages: this.messages, seconds: (this.lastAt - this.beganAt) / 1000, connections: relay.connections }
  }
}

const publish = (client: MqttClient, name: string, { direction, qos = 1, sizes }: Load): void => {
  for (const size of sizes) client.publish(`${name}/${direction}`, Buffer.alloc(size), { qos })
}

/** Each resolves when the client has subscribed, and has begun its upload if the load is one. */
const clients = {
  "MQTT.js": async (url: string, name: string, load: Load, arrivals: Arrivals) => {
    const client = await connect(url, { clientId: name, clean: false, ca: certificates().text("ca.crt") })
    await arrivals.subscribe(client, `${name}/down`, load.qos)
    if (load.direction === "up") publish(client, name, load)
  },
  Paho: (url: string, name: string, { direction, qos = 1, sizes }: Load, arrivals: Arrivals) => {
    const program = path.join(import.meta.dirname, "python/slow_link.py")
    const args = [program, url, certificates().file("ca.crt"), name, qos, ...direction === "up" ? sizes : []]
    const child = spawn(built("python/bin/python"), args.map(String), { stdio: ["ignore", "pipe", "inherit"] })
    cleanUps.push(() => ended(child, "SIGKILL"))
    return new Promise<void>((resolve, reject) => {
      child.once("error", reject).once("exit", () => reject(new Error("Paho has ended")))
      createInterface(child.stdout).on("line", (line) => line === "ready" ? resolve() : arrivals.add())
    })
  }
}

let serial = 0

const runClient = async (library: keyof typeof clients, load: Load, ports: Ports): Promise<Result> => {
  const { direction, scheme = "mqtt" } = load
  const [name, arrivals] = [`client-${++serial}`, new Arrivals()]
  const [relay, office] = [await slowLinkTo(ports[scheme]), await connect(ports.mqtt)]
  await arrivals.subscribe(office, `${name}/up`)
  await clients[library](`${scheme}://${relay.host}/mqtt`, name, load, arrivals)
  if (direction === "down") publish(office, name, load)
  return arrivals.result(load, relay)
}

const runBridge = async (product: Product, load: Load, far: Ports): Promise<Result> => {
  const [name, arrivals] = [`bridge-${++serial}`, new Arrivals()]
  const relay = await slowLinkTo(far.mqtt)
  const near = await start[product](relay, name)
  const ends = [await connect(near.mqtt), await connect(far.mqtt)] as const
  const [from, to] = load.direction === "up" ? ends : [ends[1], ends[0]]
  await eventually("the bridge has connected", () => relay.passed.down > 0)
  // Its SUBSCRIBE needs one more trip.
  await delay(4 * link.delayMillis)
  await arrivals.subscribe(to, `${name}/${load.direction}`)
  publish(from, name, load)
  return arrivals.result(load, relay)
}

/** Sends 640 kB in chunks with the command of the guide. Returns the longest wait of the commands between them. */
const longestWaitBehind = async (chunkBytes: number, { dataDir, mqtt: port }: Ports & { dataDir: string }) => {
  const name = `pump-${++serial}`
  const [device, office] = [await connect(`mqtt://${(await slowLinkTo(port)).host}`), await connect(port)]
  const waits: Array<number> = []
  await device.subscribeAsync(`${name}/#`, { qos: 1 })
  device.on(
    "message",
    (topic, payload) => topic.endsWith("command") && waits.push(performance.now() - Number(`${payload}`))
  )
  let commands = 0
  const timer = setInterval(
    () => office.publish(`${name}/command`, `${performance.now()}`, { qos: 1 }) && commands++,
    700
  )
  const { args, command } = brokerProgram
  const words = ["ctl", "--data", dataDir, "publish", `${name}/firmware`, "--qos", "1", "--wait", "60s"]
  for (let sent = 0; sent < 640_000 && commands < 200; sent += chunkBytes) {
    const publishing = promisify(execFile)(command, [...args, ...words])
    publishing.child.stdin?.end(Buffer.alloc(chunkBytes))
    await publishing
  }
  clearInterval(timer)
  await eventually("all commands have arrived", () => waits.length === commands)
  return Math.max(...waits) / 1000
}

const cases = [
  ...(["Paho", "MQTT.js"] as const).flatMap((library) =>
    clientLoads.map((load) => ({
      title: `${library}, ${load.direction}: ${load.title}`,
      load,
      run: (_: Product, ports: Ports) => runClient(library, load, ports)
    }))
  ),
  ...bridgeLoads.map((load) => ({
    title: `bridge, ${load.direction}: ${load.title}`,
    load,
    run: (product: Product, ports: Ports) => runBridge(product, load, ports)
  }))
]

const shown = ({ connections, messages, seconds }: Result, { sizes }: Load): string =>
  `${messages} of ${sizes.length} in ${seconds.toFixed(1)} s, ${connections} connections`

const isSlower = ([ours, theirs]: readonly [Result, Result], { sizes }: Load): boolean =>
  theirs.messages >= sizes.length && ours.seconds > 1.1 * theirs.seconds

describe("a link with 16 kB/s and a round trip of 600 ms", needs("mosquitto", "openssl"), () => {
  const results = new Map<string, readonly [ours: Result, theirs: Result]>()
  let waits: ReadonlyArray<number> = []

  beforeAll(async () => {
    const [ours, theirs] = [await startEmqttd(), await startMosquitto()]
    const comparing = cases.map(async ({ run, title }, index) => {
      // The starts of the programs would otherwise slow each other down.
      await delay(index * 500)
      results.set(title, await Promise.all([run("emqttd", ours), run("Mosquitto", theirs)]))
    })
    const waiting = delay(cases.length * 500).then(async () => {
      waits = await Promise.all([8_192, 640_000].map((chunkBytes) => longestWaitBehind(chunkBytes, ours)))
    })
    await Promise.all([...comparing, waiting])
    // On a busy machine, the cases slow each other down. So one that seems slow runs again, alone.
    for (const { load, run, title } of cases) {
      if (!isSlower(results.get(title)!, load)) continue
      results.set(title, await Promise.all([run("emqttd", ours), run("Mosquitto", theirs)]))
    }
    const version = /version (\S+)/.exec(spawnSync(programAt("mosquitto") ?? "", ["-h"]).stdout.toString())?.[1]
    const rows = cases.map(({ load, title }) => [title, ...results.get(title)?.map((one) => shown(one, load)) ?? []])
    const lines = [["case", "emqttd", `Mosquitto ${version}`], ...rows].map((cells) => `| ${cells.join(" | ")} |`)
    const [chunked, whole] = waits.map((seconds) => seconds.toFixed(1))
    process.stdout.write(`${lines.join("\n")}\nA command waits ${chunked} s behind chunks, ${whole} s behind 640 kB.\n`)
  }, 1_200_000)

  it.each(cases)("$title", ({ load, title }) => {
    const [ours, theirs] = results.get(title) ?? expect.unreachable()
    expect(ours.messages).toBeGreaterThanOrEqual(load.sizes.length)
    expect(ours.connections).toBeLessThanOrEqual(theirs.connections)
    expect(isSlower([ours, theirs], load), `${ours.seconds} s against ${theirs.seconds} s`).toBe(false)
  })

  it("a command waits less than 1.5 s behind a firmware image that is sent in chunks", () => {
    expect(waits[0]).toBeLessThan(1.5)
    expect(waits[1]).toBeGreaterThan(30)
  })
})
