// A broker process with the HTTP API on free ports, for the tests, pictures and figures of the dashboard. It is the
// executable in EMQTTD_BINARY, or the source on this runtime.
import mqtt, { type IClientOptions, type MqttClient } from "mqtt"
import { spawn } from "node:child_process"
import { randomUUID } from "node:crypto"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { brokerProgram } from "../../test/support/brokerCommand.ts"
import { eventually } from "../../test/support/eventually.ts"
import { freePort } from "../../test/support/freePort.ts"
import { ended } from "../../test/support/serverProcess.ts"

export type StartedBroker = Awaited<ReturnType<typeof startBroker>>

/** `files` are written into the folder in which the broker runs. */
export const startBroker = async (
  settings = "",
  files: Record<string, string | Uint8Array> = {},
  flags: ReadonlyArray<string> = []
) => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-dashboard-"))
  const [port, httpPort, key] = [await freePort(), await freePort(), `backend:${randomUUID()}`]
  for (const [name, content] of Object.entries({ ...files, "emqttd.toml": settings, keys: key })) {
    fs.mkdirSync(path.dirname(path.join(folder, name)), { recursive: true })
    fs.writeFileSync(path.join(folder, name), content, { mode: 0o600 })
  }
  const http = ["enabled=true", `port=${httpPort}`, "keys_file=keys"].flatMap((one) => ["--set", `http.${one}`])
  const args = [
    "--config",
    "emqttd.toml",
    "--data",
    "data",
    "--host",
    "127.0.0.1",
    "--port",
    String(port),
    ...http,
    ...flags
  ]
  const child = spawn(brokerProgram.command, [...brokerProgram.args, ...args], {
    cwd: folder,
    stdio: ["ignore", "ignore", "pipe"]
  })
  let log = ""
  child.stderr.on("data", (chunk) => log = (log + chunk).slice(-10_000))
  const url = `http://127.0.0.1:${httpPort}`
  const clients: Array<MqttClient> = []

  const stop = async () => {
    for (const client of clients) client.end(true)
    await ended(child, "SIGTERM")
    fs.rmSync(folder, { recursive: true, force: true })
  }
  const api = async (method: string, endpoint: string, body?: unknown) => {
    const response = await fetch(`${url}/api/v1/${endpoint}`, {
      method,
      headers: { authorization: `Basic ${btoa(key)}`, "content-type": "application/json" },
      body: body === undefined ? null : JSON.stringify(body)
    })
    const text = await response.text()
    if (!response.ok) throw new Error(`${method} ${endpoint}: ${response.status} ${text}`)
    return JSON.parse(text || "null")
  }
  const connect = async (clientId: string, options: IClientOptions = {}) => {
    const all = { clientId, protocolVersion: 5, reconnectPeriod: 0, keepalive: 600, ...options } as const
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, all, false)
    clients.push(client.on("error", () => {}))
    return client
  }
  /** `base` is the address by which the browser reaches the broker. */
  const loginLink = async (base = url): Promise<string> => base + (await api("POST", "dashboard/link")).path

  try {
    await eventually("the broker is ready", () => {
      if (child.exitCode !== null) throw new Error(`the broker has ended: ${log}`)
      return fetch(`${url}/readyz`).then((response) => response.text().then(() => response.ok), () => false)
    })
  } catch (error) {
    await stop()
    throw error
  }
  return { api, connect, folder, loginLink, pid: child.pid, port, stop, url }
}
