// A broker migrates the store of each release, and its clients get all that was stored (support/formats/).
// store/migration/released.long.deno-release.test.ts compares the rows of these stores, their backups and exports.
import * as fs from "node:fs"
import * as http from "node:http"
import * as net from "node:net"
import * as path from "node:path"
import { Effect } from "effect"
import { generate, type Packet, parser } from "mqtt-packet"
import { describe, expect, onTestFinished } from "vitest"
import { EmqttdProcess } from "../../cli/EmqttdProcess.ts"
import { runInProcess } from "../../cli/runInProcess.ts"
import { sqliteFolder } from "../../store/sqliteFolder.ts"
import { inSqlite, type TestStore, withPostgres } from "../../store/TestStore.ts"
import { eventually } from "../../support/eventually.ts"
import { connect, passing, password } from "../../support/formats/manualClient.ts"
import { exportOf, featuresOf, largePayload, member, releases, settingsOf } from "../../support/formats/released.ts"
import { freePort } from "../../support/freePort.ts"
import { MiniClient } from "./MiniClient.ts"

const { inBoth } = withPostgres()

const shown = (packet: Packet): string => {
  if (packet.cmd !== "publish") return `${packet.cmd} ${packet.messageId}`
  const { dup, messageId, payload, qos, topic } = packet
  return `${topic} ${qos}${dup ? ` again as ${messageId}` : ""}: ${
    largePayload.equals(Buffer.from(payload)) ? "large" : payload
  }`
}

/** Connects a client. The result waits until it has as many packets as expected, and compares them. */
const listen = async (port: number, clientId: string, topic?: string) => {
  const packets: Array<Packet> = []
  const client = await MiniClient.connect(port, { clientId, expiry: 60, onPacket: (packet) => packets.push(packet) })
  onTestFinished(() => client.drop())
  if (topic !== undefined) {
    client.send({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic, qos: 2 }] })
    await eventually("SUBACK", () => packets.length > 0)
    expect(packets.shift()?.cmd).toBe("suback")
  }
  return async (...expected: ReadonlyArray<string>) => {
    await eventually(`the messages for ${clientId}`, () => packets.length >= expected.length)
    expect(packets.map(shown)).toEqual(expected)
  }
}

const listening = async (server: net.Server): Promise<number> => {
  const port = await freePort()
  await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve))
  onTestFinished(() => void server.close())
  return port
}

/** The far end of the bridge. */
const remote = (bridged: Array<string>) =>
  net.createServer((socket) => {
    const incoming = parser({ protocolVersion: 5 })
    const send = (packet: Packet) => socket.write(generate(packet, { protocolVersion: 5 }))
    incoming.on("packet", (packet) => {
      if (packet.cmd === "connect") send({ cmd: "connack", reasonCode: 0, sessionPresent: false })
      if (packet.cmd !== "publish") return
      bridged.push(String(packet.payload))
      if (packet.qos > 0) send({ cmd: "puback", messageId: packet.messageId })
    })
    socket.on("error", () => {}).on("data", (chunk) => incoming.parse(chunk))
  })

const expectQueuesServed = async (port: number): Promise<void> => {
  const expected = {
    sleeper: [
      "news/a 1: for two",
      "news/a/b 2: for one",
      "news/empty 1: ",
      "news/large 2: large",
      "news/open 2: no pubrel"
    ],
    größe: ["news/a 1: for two", "news/empty 1: ", "news/large 1: large", "news/open 1: no pubrel"],
    member: ["jobs 1: job"],
    busy: [
      "work 1 again as 1: no puback",
      "pubrel 3",
      "work 2 again as 4: no pubrec",
      "work 1: queued 1",
      "work 2: queued 2"
    ],
    heir: ["wills 1: last words"]
  }
  for (const [clientId, packets] of Object.entries(expected)) await (await listen(port, clientId))(...packets)
  for (const packet of ["state/a 1: on", "state/b 0: off", "state/größe 2: large"]) {
    await (await listen(port, packet, packet.split(" ")[0]))(packet)
  }
  await expect(listen(port, "intruder")).rejects.toThrow(/"reasonCode":138/)
}

/** With a wrong digest, the broker would take the message for a new one. */
const expectRepeatRecognised = async (port: number): Promise<void> => {
  const expectAtWatcher = await listen(port, "watcher", "news/open")
  const publisher = await connect(port, "publisher")
  await publisher.ask(
    { cmd: "publish", topic: "news/open", payload: "no pubrel", qos: 2, messageId: 9, dup: true },
    "pubrec"
  )
  await publisher.publish("news/open", "marker")
  await expectAtWatcher("news/open 1: marker")
}

const expectFeaturesServed = async (port: number, release: string, ctl: (words: string) => Promise<unknown>) => {
  const { hasDelayed, hasJobs, hasStreams, hasTenants } = featuresOf(release)
  const madeAt = JSON.parse(exportOf(release, "sqlite")[0]).emqttd_store.committed_at
  // Some day the message is due, and then it is published at the start.
  if (hasDelayed && Date.now() < madeAt + 3.9e9) expect(await ctl("delayed list")).toMatchObject({ total: 1 })
  if (hasStreams) await (await listen(port, "historian"))("home/a 1: unread")
  if (hasJobs) {
    const expectDeadLetters = await listen(port, "undertaker", "dead/#")
    const worker = await connect(port, "worker of tasks")
    await worker.next("publish")
    worker.drop()
    await expectDeadLetters("dead/workers/disconnected/2/tasks 1: failed once")
  }
  if (!hasTenants) return
  await expect(connect(port, "", { ...passing, username: "bob", password })).rejects.toThrow(/refused/)
  const device = await connect(port, "device", { username: "acme/dev", password })
  expect(shown(await device.next("publish"))).toBe("config 1 again as 1: of acme")
  // The stored message uses up the quota of its owner.
  expect(await device.publish("another", "x", { retain: true })).toMatchObject({ reasonCode: 0x97 })
}

/** These clients come without their passwords. */
const withoutLogins = ["--set", "access.anonymous=loopback", "--set", "authentication.takeover=anyone"]

const expectServed = Effect.fnUntraced(function* (store: TestStore, release: string, ...args: ReadonlyArray<string>) {
  const { directory } = yield* sqliteFolder
  const data = store.engine === "sqlite" ? store.args : ["--data", directory]
  yield* Effect.promise(async () => {
    let posted = ""
    const bridged: Array<string> = []
    const sink = http.createServer((request, response) => {
      request.on("data", (chunk) => (posted += chunk)).on("end", () => response.end())
    })
    const file = path.join(directory, "emqttd.toml")
    fs.writeFileSync(file, settingsOf(release, await listening(remote(bridged)), await listening(sink)))
    const port = await freePort()
    const own = [
      "--config",
      file,
      "--host",
      "127.0.0.1",
      "--port",
      `${port}`,
      ...withoutLogins,
      ...data
    ]
    const broker = new EmqttdProcess([...own, ...store.engine === "sqlite" ? [] : store.args, ...args])
    try {
      await broker.told(/is ready/)
      await expectQueuesServed(port)
      await eventually(
        "the messages of the bridge and the rule",
        () => bridged.length >= 3 && posted.includes("ruled 3")
      )
      expect(bridged).toEqual(["bridged 1", "bridged 2", "bridged 3"])
      expect(posted.match(/ruled \d/g)).toEqual(["ruled 1", "ruled 2", "ruled 3"])
      await expectRepeatRecognised(port)
      const ctl = async (words: string) =>
        JSON.parse((await runInProcess(["ctl", ...words.split(" "), "--json", ...data])).stdout)
      await expectFeaturesServed(port, release, ctl)
    } finally {
      broker.kill()
      await broker.ended
    }
  })
})

for (const release of releases.filter((one) => one !== member)) {
  inBoth(`the store of ${release} is migrated and served`, function* (store) {
    store.writeReleased(release)
    yield* expectServed(store, release)
    expect(store.version).toBe(4)
  })
}

describe("a member whose peer is away", () => {
  const asMember = ("--node-name a@test --cluster-listen 127.0.0.1:0 --set cluster.forget_after=3650d " +
    "--set cluster.wait_after_crash=false").split(" ")

  inSqlite("serves its store after the migration", function* (store) {
    store.writeReleased(member)
    yield* Effect.scoped(store.open())
    yield* expectServed(store, member, ...asMember)
  })

  inSqlite("serves its store without a migration", function* (store) {
    store.writeReleased(member)
    yield* expectServed(store, member, ...asMember)
  })
})
