// What an administrator asks a running node to find a problem, over the admin socket.
import { Effect } from "effect"
import { join } from "node:path"
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest"
import { requestHttpSocket } from "../../src/broker/http/requestHttpSocket.ts"
import { settingWithoutNames } from "../../src/manage/support/diagnostics.ts"
import { type InnerBroker, startInnerBrokerWithoutStore } from "../support/innerBroker.ts"
import { publishBytes } from "../support/packets.ts"

let broker: InnerBroker
beforeEach(async () => {
  broker = await startInnerBrokerWithoutStore((settings) => ({
    ...settings,
    log: { ...settings.log, level: "warning" }
  }))
})
afterEach(() => broker.stop())

const ask = async (method: string, path: string, body?: object) => {
  const socket = join(broker.broker.services.settings.node.dataDir, "emqttd.sock")
  const headers = { "content-type": "application/json" }
  const bytes = body === undefined ? {} : { body: Buffer.from(JSON.stringify(body)) }
  const url = new URL(`http://localhost/api/v1/${path}`)
  const response = await Effect.runPromise(requestHttpSocket(socket, url, { method, headers, ...bytes }))
  return { status: response.status, body: await response.json() }
}

describe("the log level", () => {
  it("changes at once, for the log and for the program that writes it", async () => {
    const changes: Array<string> = []
    const spy = vi.spyOn(broker.broker.program, "changeLogLevel").mockImplementation((level) => changes.push(level))
    onTestFinished(() => spy.mockRestore())
    const { log } = broker.broker.services
    log.info("an event before", {})
    expect(await ask("PUT", "log/level", { level: "info" })).toEqual({ status: 200, body: { level: "info" } })
    log.info("an event after", {})
    expect((await ask("GET", "log/level")).body).toEqual({ level: "info" })
    expect(changes).toEqual(["info"])
    expect(broker.lines.filter((line) => line.startsWith("an event"))).toEqual(["an event after {}"])
    const { body } = await ask("GET", "settings")
    expect(body).toContainEqual({ key: "log.level", value: "info", origin: "changed while the node runs" })
    expect((await ask("PUT", "log/level", { level: "loud" })).status).toBe(400)
  })
})

describe("the diagnostics", () => {
  const cause = async () => {
    const client = await broker.connect(5, { clientId: "secret-client", username: "ann" })
    client.send(publishBytes(5, 0x30, "$SYS/secret-topic", {}))
    await client.ping()
  }

  // On a busy machine, a warning about a slow actor may follow it.
  const denialIn = ({ log }) => log.findLast(({ message }) => message === "message denied")

  it("have the last warnings, but name no client, user, address or topic", async () => {
    await cause()
    const { body } = await ask("GET", "diagnostics")
    const [node] = body.nodes
    expect(denialIn(node)).toMatchObject({ level: "warning" })
    expect(node.counters.messages_denied_total).toBe(1)
    expect(node.tree.children.length).toBeGreaterThan(5)
    expect(node.settings.length).toBeGreaterThan(100)
    expect(JSON.stringify([node.log, node.status, node.tree])).not.toMatch(/secret-|\bann\b|127\.0\.0\.1/)
    expect(body.left_out.join()).toContain("client ids")
  })

  it("have the names if the administrator asks for them", async () => {
    await cause()
    const { body } = await ask("GET", "diagnostics?names=true")
    expect(denialIn(body.nodes[0]).fields).toMatchObject({ client_id: "secret-client", topic: "$SYS/secret-topic" })
  })
})

describe("settings without names", () => {
  it("show numbers, durations and words of the manual, and hide what the operator has written", () => {
    const shown = (value: unknown) =>
      settingWithoutNames({ key: "a", value: value as never, origin: "/home/ann/emqttd.toml:7" })
    for (const value of [7, true, "10s", "16MiB", "never", "drop_oldest", ["anonymous"]]) {
      expect(shown(value)).toEqual({ key: "a", value, origin: "emqttd.toml:7" })
    }
    for (const value of ["10.0.0.1", "ann", "db.example.com:5432", "fd00::1", ["anonymous", "ann"], "cn=x"]) {
      expect(shown(value).value).toBe("(hidden)")
    }
    for (const value of ["4711secret", { token: "ab12" }]) {
      const setting = { key: "plugin_settings.x.token", value, origin: "emqttd.toml:7" }
      expect(settingWithoutNames(setting).value).toBe("(hidden)")
    }
  })
})
