// Real clients read a stream while publishers write and the broker is killed. Every reader must get every acknowledged
// message, and those of one publisher in their order. All clients connect again by themselves.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import mqtt, { type IClientOptions, type MqttClient } from "mqtt"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { requestHttpSocket } from "../../../src/broker/http/requestHttpSocket.ts"
import type { MessagesPage } from "../../../src/manage/streams/api.ts"
import { EmqttdProcess, type Ended, run } from "../../cli/EmqttdProcess.ts"
import { endAll, missing as missingMosquitto, mosquittoSub } from "../e2e/support/mosquittoClients.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { releaseOnly } from "../../support/releaseCheck.ts"

/** STREAM_KILLS=20 makes a longer proof. */
const kills = Number(process.env["STREAM_KILLS"] ?? 1)
/** Each publisher gets this many acknowledgements between two steps of a test. */
const stride = 100

const cleanUp: Array<() => unknown> = []
afterEach(async () => {
  endAll()
  for (const step of cleanUp.splice(0).reverse()) await step()
})

/** A broker that comes back with the same port and data. */
class Node {
  readonly port: number
  private readonly data = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-streams-"))
  private readonly args: ReadonlyArray<string>
  private process: EmqttdProcess | undefined

  private constructor(port: number, args: ReadonlyArray<string>) {
    const { data } = this
    const settings = ["streams.plant.filters=plant/#", "listeners.ws.enabled=false"].flatMap((one) => ["--set", one])
    this.port = port
    this.args = ["--data", data, "--host", "127.0.0.1", "--port", `${port}`, ...settings, ...args]
    cleanUp.push(() => fs.rmSync(data, { recursive: true, force: true }), () => this.kill())
  }

  static async start(...args: ReadonlyArray<string>): Promise<Node> {
    const node = new Node(await freePort(), args)
    await node.start()
    return node
  }

  async start(): Promise<void> {
    this.process = new EmqttdProcess(this.args)
    await this.process.told(this.args.includes("--workers") ? /all workers are ready/ : /is ready/)
  }

  async read(query: string): Promise<MessagesPage> {
    const url = new URL(`http://localhost/api/v1/streams/plant/messages?${query}`)
    const asking = requestHttpSocket(path.join(this.data, "emqttd.sock"), url, { method: "GET", headers: {} })
    return (await Effect.runPromise(asking)).json()
  }

  export(): Promise<Ended> {
    return run(["ctl", "streams", "export", "plant", "--data", this.data])
  }

  /** Kills its workers too. */
  async kill(): Promise<void> {
    const { process: running } = this
    if (running === undefined) return
    this.process = undefined
    const children = `/proc/${running.pid}/task/${running.pid}/children`
    const workers = fs.existsSync(children) ? fs.readFileSync(children, "utf8").match(/\d+/g) ?? [] : []
    for (const pid of workers) process.kill(Number(pid), "SIGKILL")
    running.kill()
    await running.ended
  }
}

const connect = ({ port }: Node, options: IClientOptions): MqttClient => {
  const session = { clean: false, protocolVersion: 5, properties: { sessionExpiryInterval: 600 } } as const
  const client = mqtt.connect({ host: "127.0.0.1", port, reconnectPeriod: 100, ...session, ...options })
  // A killed broker resets and refuses connections.
  client.on("error", () => {})
  cleanUp.push(() => client.endAsync(true))
  return client
}

/** Publishes 0, 1, 2, … until it is stopped. Some messages are always under way, so a kill hits them. */
class Publisher {
  readonly topic: string
  readonly qos: 1 | 2
  sent = 0
  acknowledged = 0
  private isStopped = false

  constructor(node: Node, name: string, qos: 1 | 2) {
    this.topic = `plant/${name}`
    this.qos = qos
    const client = connect(node, { clientId: name })
    const send = (): void => {
      if (this.isStopped) return
      client.publish(this.topic, String(this.sent++), { qos }, (error) => {
        if (error) return
        this.acknowledged++
        setTimeout(send, 5)
      })
    }
    for (let window = 0; window < 5; window++) send()
  }

  async advance(): Promise<void> {
    const goal = this.acknowledged + stride
    await eventually(`${this.topic} has ${goal} acknowledgements`, () => this.acknowledged >= goal)
  }

  async stop(): Promise<void> {
    this.isStopped = true
    await eventually(`all of ${this.topic} is acknowledged`, () => this.acknowledged === this.sent)
  }
}

interface Reader {
  readonly name: string
  /** Each line has a topic and a payload. */
  readonly lines: () => ReadonlyArray<string>
}

const mosquittoReader = async ({ port }: Node): Promise<Reader> => {
  const args = ["-t", "$s/earliest/plant/#", "-q", "1", "-c", "-i", "mosquitto-reader"]
  const { lines } = await mosquittoSub(port, { name: "3.1.1", level: 4 }, args, "%t %p")
  return { name: "mosquitto_sub", lines: () => lines.left }
}

const mqttJsReader = async (node: Node, clientId: string): Promise<Reader> => {
  const lines: Array<string> = []
  const client = connect(node, { clientId })
  client.on("message", (topic, payload) => lines.push(`${topic} ${payload}`))
  const properties = { userProperties: { "stream-offset": "earliest" } }
  await client.subscribeAsync("$stream/plant", { qos: 1, properties })
  return { name: clientId, lines: () => lines }
}

/** Waits for all messages of the publisher, and returns their numbers as they came. */
const numbersOf = async (reader: Reader, { sent, topic }: Publisher): Promise<ReadonlyArray<number>> => {
  const numbers = () =>
    reader.lines().filter((line) => line.startsWith(`${topic} `)).map((line) => Number(line.slice(topic.length)))
  await eventually(`${reader.name} has all ${sent} messages of ${topic}`, () => new Set(numbers()).size >= sent)
  return numbers()
}

/** The readers use the first and the last node. These two are killed in turn. */
const readThroughKills = async (nodes: readonly [Node, ...Array<Node>]): Promise<void> => {
  const [first, last = first] = [nodes[0], nodes.at(-1)]
  const publishers = nodes.flatMap((node, n) => [new Publisher(node, `a${n}`, 1), new Publisher(node, `b${n}`, 2)])
  const advance = () => Promise.all(publishers.map((publisher) => publisher.advance()))
  await advance()
  const readers = [await mosquittoReader(first), await mqttJsReader(last, "mqttjs-reader")]
  for (let round = 0; round < kills; round++) {
    for (const node of new Set([first, last])) {
      await advance()
      await node.kill()
      await node.start()
    }
  }
  await advance()
  await Promise.all(publishers.map((publisher) => publisher.stop()))
  const late = await mqttJsReader(first, "late-reader")
  for (const publisher of publishers) {
    const all = Array.from({ length: publisher.sent }, (_, n) => n)
    for (const reader of [...readers, late]) {
      const numbers = await numbersOf(reader, publisher)
      // QoS 1 may repeat after a kill, on the way into the stream and out of it.
      const isExact = reader === late && publisher.qos === 2
      assert.deepStrictEqual(isExact ? numbers : [...new Set(numbers)], all, `${reader.name}, ${publisher.topic}`)
    }
  }
}

/** Only the absent node has the messages of plant/b1. */
const readAroundAbsence = async (asked: Node, absent: Node): Promise<void> => {
  const read = (cursor?: string) => asked.read(`filter=plant/b1&limit=2${cursor ? `&cursor=${cursor}` : ""}`)
  await absent.kill()
  const [{ cursor, messages, missing }, exported] = await Promise.all([read(), asked.export()])
  assert.deepStrictEqual([messages, missing.map(({ node }) => node)], [[], ["two@test"]])
  assert.match(`${exported.code} ${exported.stderr}`, /^69 emqttd: the messages of two@test are missing/)
  assert.include(exported.stdout, '"topic":"plant/b2"')
  await absent.start()
  await eventually("the node is back", async () => (await read()).missing.length === 0)
  assert.deepStrictEqual((await read(cursor)).messages.map(({ payload }) => payload), ["0", "1"])
}

const options = { skip: missingMosquitto !== undefined, timeout: 300_000 * kills }

describe("readers of a stream get every acknowledged message in order", options, () => {
  it("if one node is killed", async () => readThroughKills([await Node.start()]))

  it("if a node with workers is killed", async () => readThroughKills([await Node.start("--workers", "2")]))

  it.skipIf(missingPostgres !== undefined)("if a node with PostgreSQL is killed", async () => {
    const database = PostgresDatabase.create()
    const store = ["--set", "store.engine=postgres", "--set", `store.url=${database.url("streams")}`]
    await readThroughKills([await Node.start(...store)])
  })

  it("if nodes of a cluster of three are killed, and the API names an absent node", releaseOnly, async () => {
    const seed = `127.0.0.1:${await freePort()}`
    const member = (name: string, address: string, ...more: ReadonlyArray<string>) =>
      Node.start(
        "--node-name",
        `${name}@test`,
        "--cluster-listen",
        address,
        "--set",
        "cluster.max_backoff=200ms",
        ...more
      )
    const joining = async (name: string) => member(name, `127.0.0.1:${await freePort()}`, "--cluster", seed)
    const [one, two, three] = await Promise.all([member("one", seed), joining("two"), joining("three")])
    await readThroughKills([one, two, three])
    await readAroundAbsence(one, two)
  })
})
