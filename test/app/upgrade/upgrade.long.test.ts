// An open upgrade step stops `emqttd check`, and raises an alert in a broker that is started anyway. With FORMER, the
// previous release sets the installation up.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { describe, expect, it, onTestFinished } from "vitest"
import { EmqttdProcess, run } from "../../cli/EmqttdProcess.ts"
import { onlyIf } from "../../support/applicable.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { TestClient } from "../../support/TestClient.ts"
import { asOfEarlierRelease } from "./asOfEarlierRelease.ts"

const former = process.env["FORMER"]
const choice = "listeners.tcp.mount_response_topic"

const install = async (more = "") => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-upgrade-"))
  const [file, dataDir, port] = [path.join(folder, "emqttd.toml"), path.join(folder, "data"), await freePort()]
  const started: Array<EmqttdProcess> = []
  onTestFinished(async () => {
    for (const one of started) one.signal("SIGTERM")
    await Promise.all(started.map(({ ended }) => ended))
    fs.rmSync(folder, { recursive: true, force: true })
  })
  const write = (line = "") =>
    fs.writeFileSync(
      file,
      `node.data_dir = ${JSON.stringify(dataDir)}\nhttp.enabled = false\n${more}\n` +
        `[listeners.tcp]\naddress = "127.0.0.1"\nport = ${port}\nmountpoint = "devices/%c/"\n${line}`
    )
  write()
  const command = (...args: ReadonlyArray<string>) => run([...args, "--config", file])
  const start = async (executable?: string) => {
    const broker = new EmqttdProcess(["--log-format", "logfmt", "--config", file], { executable })
    started.push(broker)
    await broker.told(more.includes("workers") ? /all workers are ready/ : /is ready/)
    const client = await (await TestClient.open(port, 4)).connect({ clientId: "meter" })
    await client.publish("state", "on", { qos: 1, retain: true })
    await client.disconnect()
    return async () => {
      broker.signal("SIGTERM")
      expect((await broker.ended).code).toBe(0)
    }
  }
  const runEarlierRelease = async () => {
    await (await start(former))()
    if (former === undefined) asOfEarlierRelease(dataDir)
  }
  const hasAlert = async () => (await command("ctl", "alerts", "list", "--json")).stdout.includes("upgrade_step_open")
  return { command, folder, hasAlert, runEarlierRelease, start, write }
}

describe.each([["one process", ""], ["two workers", "node.workers = 2"]])("with %s", (_, more) => {
  it("check fails with the choices until the operator has decided, and a broker that starts raises an alert", async () => {
    const { command, hasAlert, runEarlierRelease, start } = await install(more)
    await runEarlierRelease()
    const before = await command("check")
    expect(before.code).toBe(78)
    expect(before.stderr).toContain(`${choice} = true`)
    expect(before.stderr).toContain(`${choice} = false`)

    await (await start())()
    expect((await command("check")).code, "a start decides nothing").toBe(78)

    const stop = await start()
    await eventually("the alert", hasAlert)
    expect((await command("ctl", "config", "set", `${choice}=true`)).code).toBe(0)
    await eventually("the end of the alert", async () => !(await hasAlert()))
    await stop()
    expect(await command("check")).toMatchObject({ code: 0 })
  })

  it("a new installation has no step", async () => {
    const { command, hasAlert, start } = await install(more)
    expect(await command("check")).toMatchObject({ code: 0 })
    await (await start())()
    await start()
    expect(await hasAlert()).toBe(false)
    expect(await command("check")).toMatchObject({ code: 0 })
  })
})

it("a step that has ended does not return", async () => {
  const { command, runEarlierRelease, start, write } = await install()
  await runEarlierRelease()
  write("mount_response_topic = false")
  expect(await command("check")).toMatchObject({ code: 0 })
  const stop = await start()
  write()
  await eventually("the end of the step is stored", async () => (await command("check")).code === 0)
  await stop()
  expect(await command("check")).toMatchObject({ code: 0 })
})

it("a stored list of authenticators gives effect to an issuer in the file", async () => {
  const { command, start, write } = await install()
  const issuer = `[jwt_issuers.partner]\nissuer = ["https://127.0.0.1:9"]\naudience = ["mqtt"]`
  const stop = await start()
  await command("ctl", "config", "set", "authentication.links=users,anonymous", "access.anonymous=loopback")
  write(issuer)
  expect(await command("ctl", "reload")).toMatchObject({ code: 0 })
  expect(await command("ctl", "config", "set", "authentication.links=jwt,anonymous")).toMatchObject({ code: 0 })
  await stop()
  expect(await command("check")).toMatchObject({ code: 0 })
  await start()
})

it("the backup of an earlier release brings its steps into a new installation", async () => {
  const [old, fresh] = [await install(), await install()]
  await old.runEarlierRelease()
  const backup = path.join(old.folder, "backup.sqlite")
  expect(await old.command("store", "backup", backup)).toMatchObject({ code: 0 })
  await (await fresh.start())()
  expect(await fresh.command("store", "restore", backup)).toMatchObject({ code: 0 })
  expect((await fresh.command("check")).code).toBe(78)
})

it("check asks a running broker without a store for its release", onlyIf(former !== undefined), async () => {
  const { command, start } = await install(`store.durability = "memory"`)
  const stop = await start(former)
  expect((await command("check")).code).toBe(78)
  await stop()
  await start()
  expect(await command("check")).toMatchObject({ code: 0 })
})
