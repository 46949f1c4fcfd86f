// Makes the fixtures of one release (released.ts) with its executable:
// node_modules/.bin/bun test/support/formats/makeFixtures.ts 0.5.0 /path/to/that/emqttd
// Clients bring the broker into each state that it stores, and then it is killed. The files show what users have on
// their disks, so never make them with another release.
import { execFileSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { DatabaseSync } from "node:sqlite"
import { setTimeout } from "node:timers/promises"
import { gzipSync } from "node:zlib"
import { EmqttdProcess } from "../../cli/EmqttdProcess.ts"
import { freePort } from "../freePort.ts"
import { PostgresServer } from "../PostgresServer.ts"
import { connect, never, passing, password } from "./manualClient.ts"
import { featuresOf, largePayload, member, settingsOf } from "./released.ts"

const release = process.argv[2] ?? ""
const executable = path.resolve(process.argv[3] ?? "")
const { hasDelayed, hasJobs, hasStreams, hasTenants } = featuresOf(release)

type Command = (words: string) => void

const will = (payload: string, willDelayInterval: number) => ({
  will: { topic: "wills", payload, qos: 1, properties: { willDelayInterval } }
})

const fill = async (port: number): Promise<void> => {
  const subscriber = async (clientId: string, subscription: object, more: object = {}) => {
    const client = await connect(port, clientId, more)
    await client.ask(
      { cmd: "subscribe", subscriptions: [subscription], properties: { subscriptionIdentifier: 7 } },
      "suback"
    )
    return client
  }
  const absent = [
    await subscriber("sleeper", { topic: "news/#", qos: 2, nl: true, rap: true, rh: 2 }, will("late", never - 1)),
    await subscriber("größe", { topic: "news/+", qos: 1 }, { username: "ann", password }),
    await subscriber("member", { topic: "$share/group/jobs", qos: 1 }),
    await subscriber("heir", { topic: "wills", qos: 1 })
  ]
  for (const client of absent) client.drop()
  const busy = await subscriber("busy", { topic: "work", qos: 2 }, {
    properties: { sessionExpiryInterval: never, receiveMaximum: 3 }
  })
  await connect(port, "dying", { ...will("last words", 0), ...passing })

  const publisher = await connect(port, "publisher")
  const publish = async (topic: string, payload: string | Buffer, qos: number, more: object = {}) => {
    await publisher.ask({ cmd: "publish", topic, payload, qos, ...more }, qos === 1 ? "puback" : "pubrec")
    if (qos === 2) await publisher.ask({ cmd: "pubrel" }, "pubcomp")
  }
  await publish("news/a", "for two", 1, { properties: { userProperties: { unit: "°C" }, contentType: "text/plain" } })
  await publish("news/a/b", "for one", 2, { properties: { messageExpiryInterval: never - 1 } })
  await publish("news/empty", "", 1)
  await publish("news/large", largePayload, 2)
  await publish("jobs", "job", 1)
  await publish("state/a", "on", 1, { retain: true })
  await publish("state/größe", largePayload, 2, { retain: true })
  publisher.send({ cmd: "publish", topic: "state/b", payload: "off", qos: 0, retain: true })
  for (const number of [1, 2, 3]) {
    await publish("bridged/a", `bridged ${number}`, 1)
    await publish("ruled/a", `ruled ${number}`, 1)
  }
  const work = { "no puback": 1, "done": 1, "no pubcomp": 2, "no pubrec": 2, "queued 1": 1, "queued 2": 2 }
  for (const [payload, qos] of Object.entries(work)) await publish("work", payload, qos)
  await busy.next("publish")
  busy.send({ cmd: "puback", messageId: (await busy.next("publish")).messageId })
  await busy.ask({ cmd: "pubrec", messageId: (await busy.next("publish")).messageId }, "pubrel")
  await busy.next("publish")
  await publisher.ask({ cmd: "publish", topic: "news/open", payload: "no pubrel", qos: 2, messageId: 9 }, "pubrec")
}

/** Returns a worker that holds a job of the group and has not acknowledged it. */
const holdJob = async (port: number, topic: string, more: object) => {
  const worker = await connect(port, `worker of ${topic}`, more)
  await worker.subscribe(`$share/workers/${topic}`)
  await (await connect(port, "", passing)).publish(topic, "failed once")
  await worker.next("publish")
  return worker
}

const fillFeatures = async (port: number, emqttd: Command): Promise<void> => {
  const publisher = await connect(port, "scheduler", passing)
  if (hasDelayed) await publisher.publish("$delayed/4000000/later", "delayed")
  if (hasJobs) (await holdJob(port, "tasks", {})).drop()
  if (hasStreams) {
    const historian = await connect(port, "historian")
    await historian.subscribe("$stream/home@earliest")
    await publisher.publish("home/a", "read")
    historian.send({ cmd: "puback", messageId: (await historian.next("publish")).messageId })
    await historian.ask({ cmd: "pingreq" }, "pingresp")
    historian.send({ cmd: "disconnect" })
    await historian.closed
    await publisher.publish("home/a", "unread")
  }
  if (hasTenants) {
    emqttd("ctl users set bob --disabled yes")
    emqttd("ctl tenants add acme --quota retained_messages=1")
    emqttd("ctl users add dev --tenant acme")
    const device = await connect(port, "device", { username: "acme/dev", password, ...will("gone", never - 1) })
    await device.subscribe("config")
    await device.publish("config", "of acme", { retain: true })
    device.drop()
  }
}

/** A job fails on this node, and goes to the worker of a peer. That cannot store it, so it stays in the outbox. */
const fillOutbox = async (port: number, peer: Node, peerStore: string, hasOutbox: () => boolean) => {
  const worker = await holdJob(port, "far", passing)
  await (await connect(peer.port, "far worker")).subscribe("$share/workers/far")
  // The route of the far worker travels ahead of this message.
  const watcher = await connect(port, "", passing)
  await watcher.subscribe("ping")
  const pinger = await connect(peer.port, "", passing)
  const pinging = setInterval(() => pinger.send({ cmd: "publish", topic: "ping", payload: "", qos: 0 }), 100)
  await watcher.next("publish")
  clearInterval(pinging)
  const lock = new DatabaseSync(peerStore)
  lock.exec("PRAGMA busy_timeout = 60000; BEGIN IMMEDIATE")
  worker.drop()
  // The node takes the job back if the peer stays silent, so the kill has to follow at once.
  while (!hasOutbox()) await setTimeout(5)
  return () => lock.close()
}

interface Node {
  readonly port: number
  readonly process: EmqttdProcess
}

const make = async (
  engine: string,
  store: string,
  hasOutbox: (cwd: string) => boolean,
  save: (cwd: string, emqttd: Command) => void
): Promise<void> => {
  const cwd = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-released-"))
  const absentPort = await freePort()
  const settings = `${settingsOf(release, absentPort, absentPort)}\n[http]\nenabled = false\n`
  fs.writeFileSync(path.join(cwd, "emqttd.toml"), `${settings}[store]\n${store}\n`)
  fs.writeFileSync(path.join(cwd, "peer.toml"), settings)
  const emqttd: Command = (words) => void execFileSync(executable, words.split(" "), { cwd, input: `${password}\n` })
  const started: Array<EmqttdProcess> = []
  const start = async (words: string): Promise<Node> => {
    const port = await freePort()
    const process = new EmqttdProcess(`--host 127.0.0.1 --port ${port} ${words}`.trim().split(" "), { cwd, executable })
    started.push(process)
    await process.told(words === "" ? /listening/ : /is ready/)
    return { port, process }
  }
  try {
    const door = `127.0.0.1:${await freePort()}`
    const { port, process: broker } = await start(
      release === member ? `--node-name a@test --cluster-listen ${door}` : ""
    )
    const peer = release === member
      ? await start(`-c peer.toml --data peer --node-name b@test --cluster-listen 127.0.0.1:0 --cluster ${door}`)
      : undefined
    if (hasTenants) emqttd("ctl users add ann")
    await fill(port)
    emqttd("ctl users add bob")
    await fillFeatures(port, emqttd)
    emqttd("ctl bans add client intruder")
    emqttd("ctl acl add deny subscribe secret/#")
    // Nobody waits for the commit of an attempt or a bookmark, so no event shows it.
    await setTimeout(3_000)
    const unlock = peer && await fillOutbox(port, peer, path.join(cwd, "peer", "store.sqlite"), () => hasOutbox(cwd))
    broker.kill()
    await broker.ended
    unlock?.()
    save(cwd, emqttd)
    emqttd("store export export.jsonl")
    keep(`${engine}.jsonl`, fs.readFileSync(path.join(cwd, "export.jsonl")))
  } finally {
    for (const one of started) one.kill()
    await Promise.all(started.map(({ ended }) => ended))
    fs.rmSync(cwd, { recursive: true })
  }
}

const keep = (name: string, bytes: Buffer | string): void => {
  fs.mkdirSync(path.join(import.meta.dirname, release), { recursive: true })
  fs.writeFileSync(path.join(import.meta.dirname, release, `${name}.gz`), gzipSync(bytes, { level: 9 }))
}

const inWal = (cwd: string) =>
  /cluster_outbox.{0,199}rule:\$job/s.test(fs.readFileSync(path.join(cwd, "data/store.sqlite-wal"), "latin1"))

await make("sqlite", "", inWal, (cwd, emqttd) => {
  for (const name of ["store.sqlite", "store.sqlite-wal"]) keep(name, fs.readFileSync(path.join(cwd, "data", name)))
  emqttd("store backup backup.sqlite")
  keep("backup.sqlite", fs.readFileSync(path.join(cwd, "backup.sqlite")))
})

const server = PostgresServer.start()
try {
  await make(
    "postgres",
    `engine = "postgres"\nurl = "${server.url("emqttd")}"`,
    () =>
      server.query("SELECT 1 FROM emqttd.log WHERE encode(body, 'escape') LIKE '%cluster_outbox%rule:$job%'") !== "",
    () => keep("postgres.sql", server.dump("emqttd"))
  )
} finally {
  server.stop()
}
