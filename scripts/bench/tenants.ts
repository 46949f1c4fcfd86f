// `make bench WHAT=tenants`. It fails if one of these figures is missed:
// - "connect": TENANTS tenants with ten devices each take at most 1.2 times the CPU time of as many devices without
//   tenants. Each device has its own stored user and a persistent session. They come in ten waves, with one device of
//   each tenant, and a wave leaves before the next comes. So 20,000 open files are enough.
// - "flood": while one tenant publishes at ten times its QUOTA, the p99 latency of another stays below 50 ms.
// Environment: TENANTS, RUNS, QUOTA, SECS, ONLY, EMQTTD. PROFILE=/folder profiles the source on Bun.
import { generate, type Packet } from "mqtt-packet"
import { once } from "node:events"
import * as fs from "node:fs"
import * as net from "node:net"
import * as path from "node:path"
import { setTimeout as pause } from "node:timers/promises"
import { socketCall } from "../../test/support/adminCall.ts"
import { type RunningBroker, scratchFolder, startEmqttd } from "./brokers.ts"
import { grouped, median, numberFrom } from "./figures.ts"

const tenants = numberFrom("TENANTS", 10_000)
const runs = numberFrom("RUNS", 3)
const quota = numberFrom("QUOTA", 1_000)
const seconds = numberFrom("SECS", 10)
const only = (process.env["ONLY"] || "connect,flood").split(",")
const profile = process.env["PROFILE"]
const devices = Array.from({ length: 10 }, (_, index) => `device-${index}`)
const folder = scratchFolder()

interface Login {
  readonly clientId: string
  readonly username: string
  readonly password: Buffer
}

const start = (data: string, profileName?: string): Promise<RunningBroker> =>
  startEmqttd({
    data,
    runtime: profile && profileName
      ? ["--cpu-prof-md", `--cpu-prof-dir=${profile}`, `--cpu-prof-name=${profileName}`]
      : [],
    more: [
      "[http]\nenabled = false\n[listeners.ws]\nenabled = false",
      `[authentication]\nlinks = ["users"]\n[auth_users]\nmax_users = 1000000\n[session]\nmax_sessions = 1000000`,
      `[devices]\nmax_devices = 1000000`,
      `[tenant_quotas]\nconnections = 100\nsessions = 100\nmessage_rate = ${quota}`
    ]
  })

const inParallel = async (count: number, work: (index: number) => Promise<unknown>): Promise<void> => {
  let next = 0
  await Promise.all(Array.from({ length: 50 }, async () => {
    while (next < count) await work(next++)
  }))
}

const post = async (data: string, url: string, request: object) => {
  const { body, status } = await socketCall(data, "POST", `/api/v1/${url}`, request)
  if (status !== 200) throw new Error(`${url}: ${JSON.stringify(body)}`)
  return body
}

/** Makes a store with the users, and returns the logins of each customer. */
const prepare = async (data: string, customers: number, hasTenants: boolean) => {
  const broker = await start(data)
  const logins: Array<ReadonlyArray<Login>> = []
  try {
    for (let tries = 0; !fs.existsSync(path.join(data, "emqttd.sock")) && tries < 100; tries++) await pause(50)
    await inParallel(customers, async (index) => {
      const name = `customer-${index}`
      if (hasTenants) await post(data, "tenants/", { name })
      const names = hasTenants ? devices : devices.map((device) => `${name}-${device}`)
      const { users } = await post(data, "users/generate", { names, ...hasTenants && { tenant: name } })
      logins[index] = names.map((clientId, at) => ({
        clientId,
        username: hasTenants ? `${name}/${clientId}` : clientId,
        password: Buffer.from(users[at].password)
      }))
    })
  } finally {
    await broker.stop()
  }
  return logins
}

const encode = (packet: Packet): Buffer => generate(packet, { protocolVersion: 5 })

const nextChunk = async (socket: net.Socket): Promise<Buffer> =>
  (await once(socket, "data", { signal: AbortSignal.timeout(60_000) }))[0]

const connect = async (port: number, login: Login | undefined, source = 0): Promise<net.Socket> => {
  if (login === undefined) throw new Error("no such device")
  const socket = net.connect({ host: "127.0.0.1", port, localAddress: `127.0.1.${1 + source % 200}`, noDelay: true })
  const properties = { sessionExpiryInterval: 3_600 }
  socket.write(encode({ cmd: "connect", protocolVersion: 5, clean: false, keepalive: 600, properties, ...login }))
  const [, , , reasonCode] = await nextChunk(socket)
  if (reasonCode !== 0) throw new Error(`${login.username} is refused with the reason code ${reasonCode}`)
  return socket
}

/** Returns the CPU time of all threads of the broker. */
const cpuSeconds = ({ pid }: RunningBroker): number => {
  const fields = fs.readFileSync(`/proc/${pid}/stat`, "utf8").replace(/^.*\) /, "").split(" ")
  return (Number(fields[11]) + Number(fields[12])) / 100
}

/** Each run gets a copy of the store. The time includes the disconnects, and the work that follows within 2 s. */
const connectAll = async (name: string, logins: ReadonlyArray<ReadonlyArray<Login>>): Promise<number> => {
  const data = path.join(folder, "run")
  fs.rmSync(data, { recursive: true, force: true })
  fs.cpSync(path.join(folder, name), data, { recursive: true })
  const broker = await start(data, name)
  try {
    await pause(2_000)
    const before = cpuSeconds(broker)
    for (const wave of devices.keys()) {
      const sockets: Array<net.Socket> = []
      await inParallel(tenants, async (index) => sockets.push(await connect(broker.port, logins[index]?.[wave], index)))
      await Promise.all(sockets.map((socket) => once(socket.resume().end(encode({ cmd: "disconnect" })), "close")))
    }
    await pause(2_000)
    return cpuSeconds(broker) - before
  } finally {
    await broker.stop()
  }
}

const measureConnects = async (): Promise<boolean> => {
  const rows = []
  for (const name of ["without", "with"]) {
    rows.push({
      name,
      logins: await prepare(path.join(folder, name), tenants, name === "with"),
      times: new Array<number>()
    })
  }
  for (let run = 0; run < runs; run++) {
    for (const { logins, name, times } of rows) times.push(await connectAll(name, logins))
  }
  for (const { name, times } of rows) {
    console.log(
      `${grouped(tenants * devices.length)} devices ${name} tenants: ${
        times.map((one) => one.toFixed(2)).join(", ")
      } s of CPU time`
    )
  }
  const [without = NaN, withTenants = NaN] = rows.map(({ times }) => median(times))
  console.log(`ratio of the medians: ${(withTenants / without).toFixed(2)} (at most 1.2)`)
  return withTenants / without <= 1.2
}

const measureFlood = async (): Promise<boolean> => {
  const data = path.join(folder, "flood")
  const [loud = [], quiet = []] = await prepare(data, 2, true)
  const broker = await start(data, "flood")
  const sockets: Array<net.Socket> = []
  const open = async (login: Login | undefined, isReader = false) => {
    const socket = await connect(broker.port, login)
    sockets.push(socket)
    if (!isReader) return socket.resume()
    socket.write(encode({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic: "t", qos: 0 }] }))
    await nextChunk(socket)
    return socket.resume()
  }
  const message = (messageId: number) =>
    encode({ cmd: "publish", topic: "t", payload: Buffer.alloc(64), qos: 1, messageId, dup: false, retain: false })
  let flooding: ReturnType<typeof setInterval> | undefined
  try {
    await open(loud[0], true)
    const flooders = await Promise.all(loud.slice(1).map((login) => open(login)))
    const [reader, writer] = [await open(quiet[0], true), await open(quiet[1])]
    const beganAt = performance.now()
    let sent = 0
    flooding = setInterval(() => {
      for (const due = (performance.now() - beganAt) * 10 * quota / 1_000; sent < due; sent++) {
        flooders[sent % flooders.length]?.write(message(1 + sent % 65_535))
      }
    }, 5)
    const millis: Array<number> = []
    for (; performance.now() - beganAt < seconds * 1_000; await pause(Math.max(5, 2_000 / quota))) {
      const at = performance.now()
      writer.write(message(1 + millis.length % 65_535))
      await nextChunk(reader)
      millis.push(performance.now() - at)
    }
    const p99 = millis.sort((one, other) => one - other)[Math.floor(millis.length * 0.99)] ?? NaN
    const { body: { usage } } = await socketCall(data, "GET", "/api/v1/usage?tenant=customer-0")
    console.log(
      `the flooding tenant has sent ${grouped(sent)} messages, and ${grouped(usage.at(-1).messages_in)} were accepted`
    )
    console.log(
      `${grouped(millis.length)} messages of the other: median ${median(millis).toFixed(1)} ms, p99 ${
        p99.toFixed(1)
      } ms (below 50)`
    )
    return p99 < 50
  } finally {
    clearInterval(flooding)
    for (const socket of sockets) socket.destroy()
    await broker.stop()
  }
}

try {
  if (only.includes("connect") && !await measureConnects()) process.exitCode = 1
  if (only.includes("flood") && !await measureFlood()) process.exitCode = 1
} finally {
  fs.rmSync(folder, { recursive: true, force: true })
}
