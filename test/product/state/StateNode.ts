// A broker as a real process, whose clock, store and disk a test controls.
import * as fs from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { assert } from "vitest"
import { EmqttdProcess } from "../../cli/EmqttdProcess.ts"
import { runInProcess } from "../../cli/runInProcess.ts"
import { faketime } from "../../cluster/net/NetFarm.ts"
import { eventually } from "../../support/eventually.ts"
import { TestClient } from "../../support/TestClient.ts"

export const day = 86_400

export class StateNode {
  readonly folder = fs.mkdtempSync(join(tmpdir(), "emqttd-state-"))
  data = join(this.folder, "data")
  /** Dotted keys and their values. The next start or command writes them into the settings file. */
  readonly settings = { "listeners.tcp.address": "127.0.0.1", "listeners.tcp.port": 0, "log.format": "logfmt" }
  /** Undefined with SQLite. */
  database
  process
  readonly onClose = []
  #environment = {}
  #port = 0

  usePostgres(database, schema = "first") {
    this.database = database
    Object.assign(this.settings, { "store.engine": "postgres", "store.url": database.url(schema) })
  }

  /** Shifts the system clock by this number of seconds. The first call has to come before the start. */
  setClock(seconds) {
    const file = join(this.folder, "clock")
    fs.writeFileSync(`${file}.new`, seconds < 0 ? `${seconds}` : `+${seconds}`)
    fs.renameSync(`${file}.new`, file)
    this.#environment = {
      LD_PRELOAD: faketime,
      FAKETIME_TIMESTAMP_FILE: file,
      FAKETIME_NO_CACHE: "1",
      FAKETIME_DONT_FAKE_MONOTONIC: "1"
    }
  }

  async start(environment = {}) {
    const http = "http.port" in this.settings && { EMQTTD_HTTP__ENABLED: "true" }
    this.process = new EmqttdProcess(this.#flags(), { environment: { ...this.#environment, ...http, ...environment } })
    await this.process.told("node.workers" in this.settings ? /all workers are ready/ : /is ready/)
    this.#port = Number((await this.process.told(/listening: tcp:\/\/127\.0\.0\.1:(\d+)/))[1])
  }

  async stop(signal = "SIGTERM") {
    this.process.signal(signal)
    const { code, stderr } = await this.process.ended
    if (signal === "SIGTERM") assert.strictEqual(code, 0, stderr)
  }

  async restart(signal) {
    await this.stop(signal)
    await this.start()
  }

  /** Runs a command that has to succeed, and returns its output. */
  async run(...args) {
    const { code, stderr, stdout } = await runInProcess([...args, ...this.#flags()])
    assert.strictEqual(code, 0, `${args.join(" ")}: ${stderr}`)
    return stdout
  }

  async ctl(...args) {
    return JSON.parse(await this.run("ctl", ...args, "--json"))
  }

  async open() {
    const client = await TestClient.open(this.#port, 5, "tcp")
    this.onClose.push(() => client.drop())
    return client
  }

  /** A client with an id has a session for a week. */
  async connect(clientId, options = {}) {
    const durable = { clientId, clean: false, properties: { sessionExpiryInterval: 7 * day }, ...options }
    if (clientId !== undefined) return (await this.open()).connect(durable)
    // After a pause of its process, a node with an absent member refuses a clean start, and the client tries again.
    let client
    await eventually("a clean start is admitted", async () => {
      client = await this.open()
      client.sendConnect()
      client.connack = await client.receive("connack")
      assert.oneOf(client.connack.reasonCode, [0, 0x88])
      return client.connack.reasonCode === 0
    })
    return client
  }

  /** Returns the reason code of CONNACK. */
  async knock() {
    const client = await this.open()
    client.sendConnect()
    const { reasonCode } = await client.receive("connack")
    client.drop()
    return reasonCode
  }

  /** Publishes a message with QoS 1 that expires in three days. Returns the reason code of a refusal, or 0. */
  async publish(topic, payload = "x", retain = false) {
    const client = await this.connect()
    const properties = { messageExpiryInterval: 3 * day }
    client.send({ cmd: "publish", topic, payload, qos: 1, messageId: 1, retain, properties })
    const { reasonCode } = await client.receive("puback")
    await client.disconnect()
    return reasonCode >= 0x80 ? reasonCode : 0
  }

  /**
   * Flips a bit in each row that contains the text. The broker has to be stopped. In PostgreSQL only queued messages
   * have our checksums, so other rows are cut short.
   */
  damage(text, data = this.data) {
    const tables = ["queue", "shared_message", "retained", "record"]
    let rows = 0
    if (this.database !== undefined) {
      const at = `position('${text}'::bytea IN body)`
      const changes = tables.map((table, index) => {
        const body = index < 2 ? `set_byte(body, ${at}, get_byte(body, ${at}) # 1)` : "substring(body FOR 3)"
        return `UPDATE first.${table} SET body = ${body} WHERE ${at} > 0`
      })
      rows = this.database.query(changes.join(";")).match(/UPDATE [1-9]/g)?.length ?? 0
    } else {
      const database = new DatabaseSync(join(data, "store.sqlite"))
      for (const table of tables) {
        for (const { body, id } of database.prepare(`SELECT rowid AS id, body FROM ${table}`).all()) {
          const at = Buffer.from(body).indexOf(text)
          if (at < 0) continue
          body[at] ^= 1
          rows += database.prepare(`UPDATE ${table} SET body = ? WHERE rowid = ?`).run(body, id).changes
        }
      }
      database.close()
    }
    assert.isAbove(rows, 0, `no row has ${text}`)
  }

  async close() {
    this.process?.kill()
    await this.process?.ended
    for (const close of this.onClose.reverse()) await close()
    fs.rmSync(this.folder, { recursive: true, force: true })
  }

  #flags() {
    const file = join(this.folder, "emqttd.toml")
    const lines = Object.entries(this.settings).map(([key, value]) => `${key} = ${JSON.stringify(value)}\n`)
    fs.writeFileSync(`${file}.new`, lines.join("").replaceAll(/"(\w+)":/g, "$1 = "))
    fs.renameSync(`${file}.new`, file)
    return ["--config", file, "--data", this.data]
  }
}
