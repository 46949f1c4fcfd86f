// Stores, backups and exports of format 2 open completely. The released broker has written them and was then killed
// (test/support/format2/makeFixtures.ts). Its own export says what each of them contains.
import * as fs from "node:fs"
import * as http from "node:http"
import * as os from "node:os"
import * as path from "node:path"
import type { Packet } from "mqtt-packet"
import { afterEach, beforeAll, beforeEach, describe, expect, it, onTestFinished } from "vitest"
import { EmqttdProcess, run } from "../../cli/EmqttdProcess.ts"
import { eventually } from "../../support/eventually.ts"
import { fixture, format2Settings, largePayload, writePostgres2, writeSqlite2 } from "../../support/formats/format2.ts"
import { freePort } from "../../support/freePort.ts"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { MiniClient } from "./MiniClient.ts"

let server: PostgresDatabase
beforeAll(() => void (missingPostgres === undefined && (server = PostgresDatabase.create())))

let cwd = ""
beforeEach(() => {
  cwd = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-format2-"))
  fs.mkdirSync(path.join(cwd, "data"), { mode: 0o700 })
})
afterEach(() => fs.rmSync(cwd, { recursive: true, force: true }))

const write = (name: string, content: string | Buffer) => fs.writeFileSync(path.join(cwd, name), content)
const inPostgres = (schema: string) => `[store]\nengine = "postgres"\nurl = "${server.url(schema)}"\n`

const emqttd = async (...args: ReadonlyArray<string>): Promise<string> => {
  const { code, stderr, stdout } = await run(args, { cwd })
  expect(code, stderr).toBe(0)
  return stdout
}

/** Compares all lines but the first, which has the version of the export and the time of the last commit. */
const expectExportOf = async (engine: string): Promise<void> => {
  await emqttd("store", "export", "found.jsonl")
  const [head = "", ...lines] = fs.readFileSync(path.join(cwd, "found.jsonl"), "utf8").split("\n")
  expect(JSON.parse(head).emqttd_store).toMatchObject({ session: 9, message: 18 })
  expect(lines).toEqual(fixture(`${engine}.jsonl`).toString().split("\n").slice(1))
}

const startBroker = async (...args: ReadonlyArray<string>): Promise<number> => {
  const port = await freePort()
  const broker = new EmqttdProcess(["--host", "127.0.0.1", "--port", `${port}`, ...args], { cwd })
  onTestFinished(async () => {
    broker.kill()
    await broker.ended
  })
  await broker.told(/listening/)
  return port
}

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

/** Starts a broker on the store, with a remote for its bridge and a sink for its rule. Everyone gets what was stored. */
const expectEveryoneServed = async (storeSettings: string): Promise<void> => {
  let posted = ""
  const sink = http.createServer((request, response) => {
    request.on("data", (chunk) => (posted += chunk)).on("end", () => response.end())
  })
  const sinkPort = await freePort()
  await new Promise<void>((resolve) => sink.listen(sinkPort, "127.0.0.1", resolve))
  onTestFinished(() => void sink.close())
  write("peer.toml", `[node]\nname = "peer@127.0.0.1"\ndata_dir = "peer"\n`)
  const remotePort = await startBroker("--config", "peer.toml")
  const atRemote = await listen(remotePort, "reader", "bridged/#")
  write("emqttd.toml", storeSettings + format2Settings(remotePort, sinkPort))
  const port = await startBroker()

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
  await atRemote("bridged/a 1: bridged 1", "bridged/a 1: bridged 2", "bridged/a 1: bridged 3")
  await eventually("the results of the rule", () => posted.includes("ruled 3"))
  expect(posted.match(/ruled \d/g)).toEqual(["ruled 1", "ruled 2", "ruled 3"])
  await expect(listen(port, "intruder")).rejects.toThrow(/"reasonCode":138/)
}

const counts = { sessions: 9, subscriptions: 7, messages: 17, deliveries: 21, retained: 3, records: 5 }

describe("format 2 in sqlite", () => {
  it("the commands read a store, and a broker delivers all of it", async () => {
    writeSqlite2(path.join(cwd, "data"))
    expect(JSON.parse(await emqttd("store", "stats", "--json"))).toMatchObject(counts)
    await expectExportOf("sqlite")
    await expectEveryoneServed("")
  })

  it("a backup is restored", async () => {
    write("backup.sqlite", fixture("backup.sqlite"))
    await emqttd("store", "restore", "backup.sqlite")
    await expectExportOf("sqlite")
    await expectEveryoneServed("")
  })

  it("an export is imported", async () => {
    write("old.jsonl", fixture("postgres.jsonl"))
    await emqttd("store", "import", "old.jsonl")
    await expectExportOf("postgres")
  })
})

describe.skipIf(missingPostgres !== undefined)("format 2 in postgres", () => {
  it("the commands read a store, and a broker delivers all of it", async () => {
    writePostgres2(server, "released")
    write("emqttd.toml", inPostgres("released"))
    expect(JSON.parse(await emqttd("store", "stats", "--json"))).toMatchObject(counts)
    await expectExportOf("postgres")
    await expectEveryoneServed(inPostgres("released"))
  })

  it("an export is imported", async () => {
    write("emqttd.toml", inPostgres("imported"))
    write("old.jsonl", fixture("sqlite.jsonl"))
    await emqttd("store", "import", "old.jsonl")
    await expectExportOf("sqlite")
  })
})
