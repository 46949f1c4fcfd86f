// Makes the files of this folder with a release that writes store format 2:
// node_modules/.bin/bun test/support/format2/makeFixtures.ts /path/to/that/emqttd
// Clients bring the broker into each state that it stores, and then it is killed. test/product/crash/format2.long.test.ts reads the
// files. They show what users have on their disks, so never make them with a later release.
import { execFileSync } from "node:child_process"
import * as fs from "node:fs"
import * as net from "node:net"
import * as os from "node:os"
import * as path from "node:path"
import { gzipSync } from "node:zlib"
import { generate, type Packet, parser } from "mqtt-packet"
import { EmqttdProcess } from "../../cli/EmqttdProcess.ts"
import { freePort } from "../freePort.ts"
import { PostgresServer } from "../PostgresServer.ts"
import { format2Settings, largePayload } from "./format2.ts"

const executable = path.resolve(process.argv[2] ?? "")
const never = 0xffff_ffff

/** A client that acknowledges nothing by itself. */
const connect = async (port: number, clientId: string, more: object = {}) => {
  const socket = net.connect(port, "127.0.0.1").on("error", () => {})
  const incoming = parser({ protocolVersion: 5 })
  const packets: Array<Packet> = []
  incoming.on("packet", (packet) => packets.push(packet))
  socket.on("data", (chunk) => incoming.parse(chunk))
  const send = (packet) => socket.write(generate(packet, { protocolVersion: 5 }))
  const next = async (cmd: string) => {
    while (!packets.some((packet) => packet.cmd === cmd)) await new Promise((resolve) => socket.once("data", resolve))
    return packets.splice(packets.findIndex((packet) => packet.cmd === cmd), 1)[0]
  }
  const ask = (packet, response: string) => {
    send({ messageId: 1, ...packet })
    return next(response)
  }
  const properties = { sessionExpiryInterval: never }
  await ask(
    { cmd: "connect", protocolVersion: 5, clean: false, keepalive: 0, clientId, properties, ...more },
    "connack"
  )
  return { ask, next, send, drop: () => socket.destroy() }
}

const fill = async (port: number): Promise<void> => {
  const subscriber = async (clientId: string, subscription: object, more: object = {}) => {
    const client = await connect(port, clientId, more)
    await client.ask(
      { cmd: "subscribe", subscriptions: [subscription], properties: { subscriptionIdentifier: 7 } },
      "suback"
    )
    return client
  }
  const will = (payload: string, willDelayInterval: number) => ({
    will: { topic: "wills", payload, qos: 1, properties: { willDelayInterval } }
  })
  const absent = [
    await subscriber("sleeper", { topic: "news/#", qos: 2, nl: true, rap: true, rh: 2 }, will("late", never - 1)),
    await subscriber("größe", { topic: "news/+", qos: 1 }, { username: "ann" }),
    await subscriber("member", { topic: "$share/group/jobs", qos: 1 }),
    await subscriber("heir", { topic: "wills", qos: 1 })
  ]
  for (const client of absent) client.drop()
  const busy = await subscriber("busy", { topic: "work", qos: 2 }, {
    properties: { sessionExpiryInterval: never, receiveMaximum: 3 }
  })
  await connect(port, "dying", { ...will("last words", 0), clean: true, properties: {} })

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

const make = async (engine: string, store: string, save: (cwd: string, emqttd) => void): Promise<void> => {
  const cwd = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-format2-"))
  const [port, absentPort] = [await freePort(), await freePort()]
  const settings = `${format2Settings(absentPort, absentPort)}\n[http]\nenabled = false\n[store]\n${store}\n`
  fs.writeFileSync(path.join(cwd, "emqttd.toml"), settings)
  const emqttd = (words: string) => execFileSync(executable, words.split(" "), { cwd, input: "secret\n" })
  const broker = new EmqttdProcess(["--host", "127.0.0.1", "--port", `${port}`], { cwd, executable })
  try {
    await broker.told(/listening/)
    await fill(port)
    emqttd("ctl users add bob")
    emqttd("ctl bans add client intruder")
    emqttd("ctl acl add deny subscribe secret/#")
    broker.kill()
    await broker.ended
    save(cwd, emqttd)
    emqttd("store export export.jsonl")
    keep(`${engine}.jsonl`, fs.readFileSync(path.join(cwd, "export.jsonl")))
  } finally {
    broker.kill()
    fs.rmSync(cwd, { recursive: true })
  }
}

const keep = (name: string, bytes: Buffer | string): void =>
  fs.writeFileSync(path.join(import.meta.dirname, `${name}.gz`), gzipSync(bytes, { level: 9 }))

await make("sqlite", "", (cwd, emqttd) => {
  for (const name of ["store.sqlite", "store.sqlite-wal"]) keep(name, fs.readFileSync(path.join(cwd, "data", name)))
  emqttd("store backup backup.sqlite")
  keep("backup.sqlite", fs.readFileSync(path.join(cwd, "backup.sqlite")))
})

const server = PostgresServer.start()
try {
  await make(
    "postgres",
    `engine = "postgres"\nurl = "${server.url("emqttd")}"`,
    () => keep("postgres.sql", server.dump("emqttd"))
  )
} finally {
  server.stop()
}
