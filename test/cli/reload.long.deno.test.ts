// `emqttd ctl reload` as a process, against a broker as a process: what came of it is its response.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as net from "node:net"
import * as os from "node:os"
import * as path from "node:path"
import { certificates, opensslMissing } from "../support/certificates.ts"
import { TestClient } from "../support/TestClient.ts"
import { EmqttdProcess, type Ended, run } from "./EmqttdProcess.ts"

let directory = ""
let broker: EmqttdProcess | undefined
const write = (file: string, ...lines: ReadonlyArray<string>) =>
  fs.writeFileSync(path.join(directory, file), lines.join("\n") + "\n")

const linesOf = (more: ReadonlyArray<string>): ReadonlyArray<string> => [
  ...["[node]", 'data_dir = "node"', "[listeners.tcp]", 'address = "127.0.0.1"', "port = 0"],
  ...["[listeners.ws]", "enabled = false"],
  ...["[authorization]", 'sources = [{ type = "acl_config", path = "acl.config" }]', ...more]
]
const settings = (...more: ReadonlyArray<string>) => write("emqttd.toml", ...linesOf(more))

beforeAll(async () => {
  directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-reload-"))
  write("acl.config", "{allow, all}.")
  settings()
  broker = new EmqttdProcess([], { cwd: directory })
  await broker.told(/is ready/)
})
afterAll(() => {
  broker?.kill()
  fs.rmSync(directory, { recursive: true, force: true })
})

/** By its socket: the settings that ctl itself would read may be wrong. */
const reload = (...args: ReadonlyArray<string>): Promise<Ended> =>
  run(["ctl", "reload", "--socket", "node/emqttd.sock", ...args], { cwd: directory })

describe("emqttd ctl reload", () => {
  it("exit 0, and what needs a restart is named", async () => {
    assert.deepInclude(await reload(), { code: 0, stdout: "settings read again\n", stderr: "" })
    settings("[router]", "topic_cache = 1024", "[session]", "max_inflight = 7")
    assert.deepInclude(await reload(), {
      code: 0,
      stdout: "settings read again\nchanged, but needs a restart: router.topic_cache\n"
    })
    const json = JSON.parse((await reload("--json")).stdout)
    assert.deepInclude(json, { faults: [], need_restart: ["router.topic_cache"] })
  })

  it("errors are printed with their location, exit 1, and all of it is in the log as well", async () => {
    settings("[session]", "max_inflight = 70000")
    const broken = await reload()
    assert.deepInclude(broken, { code: 1, stdout: "" })
    assert.match(broken.stderr, /^emqttd: settings not changed: .*emqttd\.toml:11: session\.max_inflight: /)
    await broker?.told(/level=error msg="settings not changed: .*session\.max_inflight/)
    settings()
    write("acl.config", "{allow, all}.", "{deny, all, publish, [}.")
    const rules = await reload()
    assert.deepInclude(rules, { code: 1, stdout: "" })
    assert.match(rules.stderr, /^emqttd: access rules not changed: .*acl\.config:2: /)
    await broker?.told(/access rules not changed/)
    // Without --socket it finds the node by the same file: it is the node that says what is wrong.
    settings("nonsense")
    const asked = await run(["ctl", "reload"], { cwd: directory })
    assert.deepInclude(asked, { code: 1, stdout: "" })
    assert.match(asked.stderr, /^emqttd: settings not changed: /m)
  })

  it.skipIf(opensslMissing !== undefined)("fails if a listener refuses a file that was replaced in place", async () => {
    write("acl.config", "{allow, all}.")
    for (const name of ["server.crt", "server.key"]) write(name, certificates().text(name))
    settings("[listeners.tls]", 'address = "127.0.0.1"', "port = 0", 'certificate = "server.crt"', 'key = "server.key"')
    assert.deepInclude(await reload(), { code: 0, stderr: "" })
    write("server.key", certificates().text("client.key"))
    assert.deepInclude(await reload(), {
      code: 1,
      stderr: "emqttd: listener tls not changed: the log says why\n"
    })
    await broker?.told(/certificate not changed.*do not belong together/)
  })
})

const connects = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = net.connect(port, "127.0.0.1", () => {
      socket.destroy()
      resolve(true)
    })
    socket.on("error", () => resolve(false))
  })

describe("SIGHUP", () => {
  const file = () => path.join(directory, "emqttd.toml")
  /** Its response in the log. */
  const hangUp = (response: RegExp) => {
    const from = broker?.stderr.length ?? 0
    broker?.signal("SIGHUP")
    return broker?.until(String(response), (stderr) => response.exec(stderr.slice(from)))
  }
  const readAgain = /settings read again/

  beforeAll(() => write("acl.config", "{allow, all}."))

  it.each([
    ["is empty", () => fs.writeFileSync(file(), ""), /settings not changed: emqttd\.toml: empty, or only comments/],
    ["has only comments", () => write("emqttd.toml", "# [node]"), /emqttd\.toml: empty, or only comments/],
    ["is gone", () => fs.rmSync(file()), /settings not changed: emqttd\.toml: no such file any more/]
  ])("changes nothing when the settings file %s: the listeners stay", async (_, spoil, error) => {
    settings()
    await hangUp(readAgain)
    spoil()
    await hangUp(error)
    assert.isTrue(await connects(Number(/listening: tcp:\/\/127\.0\.0\.1:(\d+)/.exec(broker?.stderr ?? "")?.[1])))
  })

  it("changes the level of the log", async () => {
    const port = Number(/listening: tcp:\/\/127\.0\.0\.1:(\d+)/.exec(broker?.stderr ?? "")?.[1])
    settings("[log]", 'level = "debug"')
    await hangUp(readAgain)
    assert.notInclude(broker?.stderr, "level=debug")
    await (await TestClient.open(port, 5)).connect({ clientId: "meter" })
    await broker?.told(/level=debug msg="client connected" client_id=meter/)
    settings("[log]", 'level = "warning"', "[router]", "topic_cache = 4096")
    const from = broker?.stderr.length ?? 0
    await hangUp(/level=warning .*topic_cache/)
    settings()
    await hangUp(readAgain)
    const between = broker?.stderr.slice(from) ?? ""
    assert.lengthOf(between.match(/settings read again/g) ?? [], 1, between)
    assert.notInclude(between, "needs a restart: log.level")
  })

  it("reads a file that was put in place by a rename, and by links as Kubernetes makes them", async () => {
    settings()
    await hangUp(readAgain)
    write("next", ...linesOf(["[router]", "topic_cache = 2048"]))
    fs.renameSync(path.join(directory, "next"), file())
    await hangUp(/needs a restart.*router\.topic_cache/)
    fs.rmSync(file())
    fs.symlinkSync("..data/emqttd.toml", file())
    for (const key of ["bridged_messages", "mailbox_capacity"]) {
      fs.mkdirSync(path.join(directory, `..${key}`))
      write(`..${key}/emqttd.toml`, ...linesOf(["[router]", `${key} = 7777`]))
      fs.symlinkSync(`..${key}`, path.join(directory, "..next"))
      fs.renameSync(path.join(directory, "..next"), path.join(directory, "..data"))
      await hangUp(new RegExp(`needs a restart.*router\\.${key}`))
    }
    fs.rmSync(file())
  })

  it("gets a response after one that met a file that is nested too deeply", async () => {
    write("emqttd.toml", `a = ${"[".repeat(100_000)}${"]".repeat(100_000)}`)
    await hangUp(/settings not changed: emqttd\.toml:1: syntax: nested deeper than 32 levels/)
    settings()
    await hangUp(readAgain)
  })
})
