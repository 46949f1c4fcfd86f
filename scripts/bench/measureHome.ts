// Measures what a broker with default settings costs a small machine: writes, wake-ups, CPU time and memory.
// Each broker gets ext4 on its own loop device, so the writes include the journal of the file system. It also gets a
// control group with the memory of a Raspberry Pi 3. Both need root.
// Invariant: a refused client or message ends the measurement.
import { execFileSync } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { setTimeout as pause } from "node:timers/promises"
import { freePort } from "../freePort.ts"
import { scratchFolder, startProcess } from "./brokers.ts"
import { ProbeClient } from "./ProbeClient.ts"

export interface HomeLoad {
  readonly id: string
  readonly title: string
  readonly devices: number
  /** Persistent sessions on `#` whose clients never return. */
  readonly abandoned?: number
  /** This many messages with QoS 1 are queued for them before the measurement. */
  readonly backlog?: number
  /** Default: 2 GiB. */
  readonly diskBytes?: number
  /** The messages with QoS 1 are retained too, so each needs a commit. */
  readonly retainsAll?: true
  readonly settings?: ReadonlyArray<string>
}

export const homeLoads: ReadonlyArray<HomeLoad> = [
  { id: "idle", title: "idle", devices: 0 },
  { id: "home", title: "home", devices: 60 },
  { id: "retained", title: "home, with QoS 1 retained too", devices: 60, retainsAll: true },
  { id: "abandoned", title: "home, and 30 abandoned sessions on `#`", devices: 60, abandoned: 30 },
  {
    id: "capacity",
    title: "the same, full at `queue.capacity = 1000`",
    devices: 60,
    abandoned: 30,
    backlog: 2_000,
    diskBytes: 320e6,
    settings: ["queue.capacity=1000"]
  },
  { id: "history", title: "home, and a stream of `#`", devices: 60, settings: ["streams.all.filters=#"] }
]

export interface HomeFigures {
  readonly bytesPerDay: number
  readonly wakeUpsPerSecond: number
  readonly cpuSecondsPerDay: number
  readonly anonymousBytes: number
}

const messagesPerSecond = 3
/** One of this many messages has QoS 1. */
const messagesPerEvent = 10
const daySeconds = 86_400
const sectorBytes = 512
const memoryBytes = 2 ** 30

const onLoopDevice = async <A>(
  bytes: number,
  work: (directory: string, writtenBytes: () => number) => Promise<A>
): Promise<A> => {
  const run = (program: string, ...args: ReadonlyArray<string>) => execFileSync(program, args, { encoding: "utf8" })
  const folder = scratchFolder()
  const [image, directory] = [path.join(folder, "image"), path.join(folder, "card")]
  fs.mkdirSync(directory)
  try {
    // Otherwise the kernel would write the tables of the file system during the measurement.
    run("mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0", image, `${bytes / 1024}K`)
    run("mount", "-o", "loop", image, directory)
    try {
      const statistics = `/sys/block/${path.basename(run("findmnt", "-no", "SOURCE", directory).trim())}/stat`
      return await work(directory, () => {
        run("sync", "--file-system", directory)
        return Number(fs.readFileSync(statistics, "utf8").trim().split(/\s+/)[6]) * sectorBytes
      })
    } finally {
      run("umount", "--lazy", directory)
    }
  } finally {
    fs.rmSync(folder, { recursive: true })
  }
}

/** `work` gets the words that run a command in the group. */
const inControlGroup = async <A>(work: (prefix: ReadonlyArray<string>) => Promise<A>): Promise<A> => {
  const ownInVersion1 = /^\d+:memory:(.*)$/m.exec(fs.readFileSync("/proc/self/cgroup", "utf8"))?.[1]
  const parent = ownInVersion1 === undefined ? "/sys/fs/cgroup" : `/sys/fs/cgroup/memory${ownInVersion1}`
  const group = fs.mkdtempSync(`${parent}/emqttd-bench-`)
  try {
    fs.writeFileSync(`${group}/memory.${ownInVersion1 === undefined ? "max" : "limit_in_bytes"}`, String(memoryBytes))
    return await work(["sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', group])
  } finally {
    fs.rmdirSync(group)
  }
}

/** The sums of the threads that are running now. */
const threadsOf = (pid: number) =>
  new Map(
    fs.readdirSync(`/proc/${pid}/task`).map((thread) => {
      const read = (name: string) => fs.readFileSync(`/proc/${pid}/task/${thread}/${name}`, "utf8")
      const wakeUps = Number(/^voluntary_ctxt_switches:\s*(\d+)/m.exec(read("status"))?.[1])
      return [thread, { wakeUps, cpuSeconds: Number.parseInt(read("schedstat")) / 1e9 }]
    })
  )

/** Also counts the threads that have ended, but only in steps of 10 ms. */
const cpuSecondsOf = (pid: number): number => {
  const [user, system] = fs.readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]?.split(" ").slice(11, 13) ?? []
  return (Number(user) + Number(system)) / 100
}

/** Connects the clients. Returns a function that sends their messages for some seconds. */
const startHome = async (port: number, { abandoned = 0, backlog = 0, devices, retainsAll }: HomeLoad) => {
  const connect = async (id: string, expiry = 0) => (await ProbeClient.connect(port, id, expiry, undefined, 60)).client
  for (let n = 0; n < abandoned; n++) {
    const app = await connect(`app-${n}`, 90 * daySeconds)
    await app.subscribe("#")
    app.send({ cmd: "disconnect" })
  }
  /** Sends `count` messages at once. */
  const send = async (client: ProbeClient, topic: string, qos: 0 | 1, retain: boolean, count = 1) => {
    const payload = JSON.stringify({ at: Date.now(), value: Math.random() }).padEnd(80)
    for (let n = 1; n <= count; n++) {
      client.send({ cmd: "publish", topic, payload, qos, retain, dup: false, messageId: n })
    }
    for (let n = 1; n <= count * qos; n++) {
      const puback = await client.next("puback")
      if (puback.cmd !== "puback" || (puback.reasonCode ?? 0) >= 0x80) {
        throw new Error(`${topic}: a message was refused`)
      }
    }
  }
  if (backlog > 0) {
    const sender = await connect("bulk")
    for (let left = backlog; left > 0; left -= 100) await send(sender, "away/device-0/state", 1, false, 100)
    sender.send({ cmd: "disconnect" })
  }
  // An idle broker has stored something too.
  const first = await connect("first")
  await send(first, "first", 1, true)
  first.send({ cmd: "disconnect" })
  if (devices === 0) return (seconds: number) => pause(seconds * 1000)

  const hub = await connect("hub", daySeconds)
  await hub.subscribe("home/#")
  const clients = await Promise.all(Array.from({ length: devices }, (_, n) => connect(`device-${n}`)))
  let sent = 0
  return async (seconds: number) => {
    const begun = performance.now()
    for (let n = 1; n <= seconds * messagesPerSecond; n++, sent++) {
      const qos = sent % messagesPerEvent === 0 ? 1 : 0
      const device = sent % devices
      if (device === 0) hub.send({ cmd: "pingreq" })
      await Promise.all([
        send(clients[device] ?? hub, `home/device-${device}/state`, qos, qos === 0 || retainsAll === true),
        qos === 1 ? hub.receive() : hub.next("publish")
      ])
      await pause(Math.max(0, begun + n * 1000 / messagesPerSecond - performance.now()))
    }
  }
}

export const measureHome = (
  command: ReadonlyArray<string>,
  load: HomeLoad,
  { seconds, warmupSeconds }: { readonly seconds: number; readonly warmupSeconds: number }
): Promise<HomeFigures> =>
  inControlGroup((prefix) =>
    onLoopDevice(load.diskBytes ?? 2 ** 31, async (directory, writtenBytes) => {
      const [port, http, ws] = [await freePort(), await freePort(), await freePort()]
      const settings = [
        `http.port=${http}`,
        `listeners.ws.port=${ws}`,
        "listeners.ws.address=127.0.0.1",
        ...load.settings ?? []
      ]
      const flags = ["--host", "127.0.0.1", "--port", `${port}`, "--data", path.join(directory, "data")]
      const { pid, stop } = await startProcess(
        [...prefix, ...command, ...flags, ...settings.flatMap((one) => ["--set", one])],
        port,
        scratchFolder()
      )
      try {
        const live = await startHome(port, load)
        await live(warmupSeconds)
        const before = { bytes: writtenBytes(), threads: threadsOf(pid), cpuSeconds: cpuSecondsOf(pid) }
        await live(seconds)
        const grown = (figure: "wakeUps" | "cpuSeconds"): number =>
          [...threadsOf(pid)].reduce((sum, [id, now]) => sum + now[figure] - (before.threads.get(id)?.[figure] ?? 0), 0)
        const anonymous = /^RssAnon:\s*(\d+)/m.exec(fs.readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]
        const after = writtenBytes()
        return {
          wakeUpsPerSecond: grown("wakeUps") / seconds,
          cpuSecondsPerDay: Math.max(grown("cpuSeconds"), cpuSecondsOf(pid) - before.cpuSeconds) * daySeconds / seconds,
          anonymousBytes: Number(anonymous) * 1024,
          bytesPerDay: (after - before.bytes) * daySeconds / seconds
        }
      } finally {
        await stop()
      }
    })
  )
