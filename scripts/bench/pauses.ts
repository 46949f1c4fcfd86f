// Measures how long a client has to wait while another client or the operator gives the broker much work. Each cause
// gets a new broker, and longestWait.ts measures the wait.
// Settings: RUNS=5, ONLY=deep,groups, EMQTTD=dist/emqttd, MEGABYTES=1 for the messages of rules. The
// exit code is 1 if a median is above the goal.
import { execFile } from "node:child_process"
import { once } from "node:events"
import * as fs from "node:fs"
import * as net from "node:net"
import * as path from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { promisify } from "node:util"
import { generate, type Packet, parser } from "mqtt-packet"
import { emqttdCommand, scratchFolder, startEmqttd } from "./brokers.ts"
import { longestWait } from "./longestWait.ts"
import { type RuleLoad, ruleLoads } from "./ruleLoads.ts"

const goalMillis = 20
/** Some causes keep the broker busy after its last response, so the measurement continues for this time. */
const afterMillis = 1_500

const times = <A>(count: number, make: (n: number) => A): Array<A> => Array.from({ length: count }, (_, n) => make(n))

class Client {
  readonly socket: net.Socket
  messages = 0
  private readonly packets = parser()

  private constructor(port: number) {
    this.socket = net.connect({ host: "127.0.0.1", port, noDelay: true })
    this.socket.on("data", (chunk: Buffer) => this.packets.parse(chunk))
    // "close" follows an error, and `ask` reports it.
    this.socket.on("error", () => {})
    this.packets.on("packet", ({ cmd }) => {
      if (cmd === "publish") this.messages++
    })
  }

  static async connect(port: number, clientId: string): Promise<Client> {
    const client = new Client(port)
    const response = await client.ask({ cmd: "connect", clientId, keepalive: 0 })
    if (response.cmd !== "connack" || response.returnCode !== 0) throw new Error(`the broker refused ${clientId}`)
    return client
  }

  /** Returns the next packet of the broker. */
  ask(packet: Packet): Promise<Packet> {
    return new Promise((resolve, reject) => {
      const closed = () => reject(new Error(`the broker closed the connection after ${packet.cmd}`))
      this.socket.once("close", closed)
      this.packets.once("packet", (response: Packet) => {
        this.socket.off("close", closed)
        resolve(response)
      })
      this.socket.write(generate(packet))
    })
  }

  async subscribe(filters: ReadonlyArray<string>, inOnePacket = 1_000): Promise<void> {
    for (let at = 0; at < filters.length; at += inOnePacket) {
      const subscriptions = filters.slice(at, at + inOnePacket).map((topic) => ({ topic, qos: 0 as const }))
      const response = await this.ask({ cmd: "subscribe", messageId: 1, subscriptions })
      if (response.cmd !== "suback" || response.granted.some((code) => code !== 0)) {
        throw new Error("the broker refused a subscription")
      }
    }
  }

  /** Publishes with QoS 0, and returns when the broker has read all messages. */
  async publish(topics: ReadonlyArray<string>): Promise<void> {
    const message = { cmd: "publish", payload: "x", qos: 0, dup: false, retain: false } as const
    this.socket.write(Buffer.concat(topics.map((topic) => generate({ ...message, topic }))))
    await this.ask({ cmd: "pingreq" })
  }
}

interface Stage {
  readonly connect: (clientId: string) => Promise<Client>
  readonly rulesFile: string
  readonly ctl: (command: string) => Promise<unknown>
}

interface Cause {
  readonly title: string
  /** More lines of the settings. */
  readonly settings?: ReadonlyArray<string>
  readonly goalMillis?: number
  /** Returns the action to measure. */
  readonly prepare: (stage: Stage) => Promise<() => unknown>
}

const manyFilters = (): Array<string> => times(100_000, (n) => `plant/${n}/+`)

const megabytes = Number(process.env["MEGABYTES"] ?? 1)

const causeOfRule = ({ payload, settings, title, topic = "sensors/a" }: RuleLoad): Cause => ({
  title: `${title}, ${megabytes} MB`,
  settings,
  goalMillis: 100 * megabytes,
  prepare: async ({ connect }) => {
    const publisher = await connect("publisher")
    const bytes = Buffer.from(payload(megabytes * 1_000_000))
    const message = { cmd: "publish", topic, payload: bytes, qos: 1, messageId: 1, dup: false, retain: false } as const
    return () => publisher.ask(message)
  }
})

const causes: Readonly<Record<string, Cause>> = {
  ...Object.fromEntries(Object.entries(ruleLoads).map(([name, load]) => [name, causeOfRule(load)])),
  idle: { title: "nothing, for comparison", prepare: async () => () => {} },
  deep: {
    title: "10,000 filters of 128 levels, then 132 KB of QoS 0",
    prepare: async ({ connect }) => {
      const [owner, publisher] = [await connect("owner"), await connect("publisher")]
      // Each filter matches the topics up to its last level.
      const filter = (n: number) => `${times(14, (bit) => (n >> bit) & 1 ? "+/" : "a/").join("")}${"a/".repeat(113)}z`
      await owner.subscribe(times(10_000, filter))
      return () => publisher.publish(times(500, (n) => `${"a/".repeat(127)}b${n}`))
    }
  },
  groups: {
    title: "one PUBLISH that matches 8,000 shared groups",
    prepare: async ({ connect }) => {
      const [owner, publisher] = [await connect("owner"), await connect("publisher")]
      await owner.subscribe(times(8_000, (n) => `$share/group-${n}/plant`))
      return async () => {
        await publisher.publish(["plant"])
        while (owner.messages < 8_000) await once(owner.socket, "data", { signal: AbortSignal.timeout(30_000) })
      }
    }
  },
  rules: {
    title: "a reload with 10,000 access rules",
    prepare: async ({ ctl, rulesFile }) => {
      const rules = times(10_000, (n) => `{allow, {user, "user-${n}"}, pubsub, ["plant/${n}/#"]}.\n`)
      fs.writeFileSync(rulesFile, rules.join(""))
      // The first command has a cost of its own, which the cause "ctl" measures.
      await ctl("status")
      return () => ctl("reload")
    }
  },
  ctl: { title: "the first `emqttd ctl`, which loads the API", prepare: async ({ ctl }) => () => ctl("status") },
  subscribe: {
    title: "one SUBSCRIBE with 100,000 filters",
    prepare: async ({ connect }) => {
      const [owner, filters] = [await connect("owner"), manyFilters()]
      return () => owner.subscribe(filters, filters.length)
    }
  },
  owner: {
    title: "an owner of 100,000 subscriptions leaves",
    prepare: async ({ connect }) => {
      const owner = await connect("owner")
      await owner.subscribe(manyFilters())
      return () => owner.socket.destroy()
    }
  },
  leave: {
    title: "5,000 clients leave at once",
    prepare: async ({ connect }) => {
      const clients: Array<Client> = []
      for (let n = 0; n < 5_000; n++) {
        const client = await connect(`meter-${n}`)
        await client.subscribe([`plant/${n}`])
        clients.push(client)
      }
      return () => clients.forEach(({ socket }) => socket.destroy())
    }
  }
}

const measure = async ({ prepare, settings = [] }: Cause): Promise<number> => {
  const folder = scratchFolder()
  const [data, rulesFile] = [path.join(folder, "data"), path.join(folder, "acl.config")]
  fs.writeFileSync(rulesFile, "{allow, all}.\n")
  const more = ["[authorization]", `sources = [{ type = "acl_config", path = ${JSON.stringify(rulesFile)} }]`]
  const { port, stop } = await startEmqttd({ data, more: [...more, ...settings] })
  const [program = "", ...args] = emqttdCommand()
  try {
    const action = await prepare({
      connect: (clientId) => Client.connect(port, clientId),
      rulesFile,
      ctl: (command) => promisify(execFile)(program, [...args, "ctl", command, "--data", data])
    })
    return await longestWait(port, async () => {
      await action()
      await sleep(afterMillis)
    })
  } finally {
    await stop()
    fs.rmSync(folder, { recursive: true, force: true })
  }
}

const report = async (): Promise<void> => {
  const runs = Number(process.env["RUNS"] ?? 5)
  console.log(`| cause | longest pause in ms, median of ${runs} runs | worst run |\n|---|---:|---:|`)
  for (const name of process.env["ONLY"]?.split(",") ?? Object.keys(causes)) {
    const cause = causes[name]
    if (cause === undefined) throw new Error(`ONLY: expected some of ${Object.keys(causes).join(", ")}`)
    const pauses: Array<number> = []
    for (let run = 0; run < runs; run++) pauses.push(await measure(cause))
    const median = pauses.toSorted((a, b) => a - b)[runs >> 1] ?? Infinity
    console.log(`| ${cause.title} | ${median.toFixed(1)} | ${Math.max(...pauses).toFixed(1)} |`)
    if (median > (cause.goalMillis ?? goalMillis)) process.exitCode = 1
  }
}

await report()
