// Uses the parts of an installed broker that a bundle can lose: threads, the dashboard, the manual, the API and the stores.
import { assert } from "@effect/vitest"
import { hashSync } from "bcryptjs"
import { spawn } from "node:child_process"
import { once } from "node:events"
import { treeToToml } from "../../../../src/config/renderSettings.ts"
import { MqttClient, versions } from "../../e2e/support/MqttClient.ts"
import { freePort } from "../../../support/freePort.ts"
import type { Project } from "./Project.ts"

const plugin = `export default {
  api: 1,
  topics: ["plant/#"],
  hooks: { onMessage: (message) => ({ payload: message.text().toUpperCase() }) }
}`

const apiKey = "ops:a-secret-of-enough-length"
const login = { username: "ann", password: "secret" }
const [version] = versions.filter(({ level }) => level === 5)

/** Returns the command that starts a broker. It gets the settings as a file in TOML, and as one in JSON. */
type Command = (files: { readonly toml: string; readonly json: string }) => ReadonlyArray<string>

/** Runs `use` while the broker is ready. Afterwards SIGTERM must end it with status 0. */
const whileRunning = async (project: Project, command: ReadonlyArray<string>, use: () => Promise<void>) => {
  const [program = "", ...args] = command
  const env = { PATH: process.env["PATH"], HOME: process.env["HOME"], DENO_NO_UPDATE_CHECK: "1" }
  const broker = spawn(program, args, { cwd: project.folder, env, stdio: ["ignore", "ignore", "pipe"] })
  const ended = once(broker, "close")
  let log = ""
  const ready = new Promise<void>((resolve) =>
    broker.stderr.on("data", (part) => {
      log += String(part)
      if (log.includes("is ready")) resolve()
    })
  )
  try {
    await Promise.race([ready, ended])
    assert.include(log, "is ready", log)
    await use()
  } finally {
    await MqttClient.closeAll()
    broker.kill("SIGTERM")
  }
  assert.deepStrictEqual(await ended, [0, null], log)
}

/** A message passes a plugin, and the store keeps it over a restart. */
export const tryBroker = async (project: Project, store: object, command: Command): Promise<void> => {
  const [port, httpPort] = [await freePort(), await freePort()]
  project.write("plugins/shout.js", plugin)
  const settings = {
    node: { data_dir: project.path(`data-${port}`) },
    listeners: { tcp: { address: "127.0.0.1", port } },
    http: { port: httpPort, keys_file: project.write("keys", apiKey) },
    authentication: { links: ["password_file"] },
    auth_password_file: { path: project.write("passwords", `ann:${hashSync(login.password, 4)}`) },
    plugins: { directory: project.path("plugins"), time_limit: "1m" },
    store
  }
  const start = command({
    toml: project.write("settings.toml", treeToToml(settings)),
    json: project.write("settings.json", JSON.stringify(settings))
  })
  const get = async (path: string): Promise<string> => {
    const headers = { authorization: `Basic ${btoa(apiKey)}`, connection: "close" }
    const response = await fetch(`http://127.0.0.1:${httpPort}${path}`, { headers })
    assert.strictEqual(response.status, 200, path)
    return response.text()
  }

  await whileRunning(project, start, async () => {
    const { client } = await MqttClient.connect(port, version, login)
    await client.publishAsync("plant/valve", "open", { qos: 1, retain: true })
    assert.include(await get("/dashboard/page.js"), "docs/")
    assert.include(await get("/manual/"), "The emqttd manual")
    assert.include(await get("/api/v1/plugins"), "shout")
  })
  await whileRunning(project, start, async () => {
    const { arrived, client } = await MqttClient.connect(port, version, login)
    await client.subscribeAsync("plant/#")
    assert.include(await arrived.next(), { topic: "plant/valve", payload: "OPEN", retain: true })
  })
}
