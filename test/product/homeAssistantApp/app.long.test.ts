// The glue in the process of a real broker, against the mock of the Supervisor. test/product/platforms/ runs the image.
import { assert, describe, it } from "@effect/vitest"
import { spawn } from "node:child_process"
import { pbkdf2Sync } from "node:crypto"
import { once } from "node:events"
import * as fs from "node:fs"
import { connect } from "node:net"
import { tmpdir } from "node:os"
import { basename, dirname } from "node:path"
import * as tls from "node:tls"
import { onTestFinished } from "vitest"
import packageJson from "../../../package.json" with { type: "json" }
import { brokerSettings, secureListeners } from "../../../packaging/home-assistant/src/brokerSettings.ts"
import type { Container } from "../../../packaging/home-assistant/src/Container.ts"
import { foldUserName } from "../../../packaging/home-assistant/src/foldUserName.ts"
import { passwordFile } from "../../../packaging/home-assistant/src/passwordFile.ts"
import { onlyIf } from "../../support/applicable.ts"
import { brokerProgram } from "../../support/brokerCommand.ts"
import { certificates } from "../../support/certificates.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { ended } from "../../support/serverProcess.ts"
import { connack, connectAs, retainedOf, roleOf } from "./clients.ts"
import { appConfig, appFolder, MockSupervisor } from "./MockSupervisor.ts"

const prepare = async () => {
  const root = fs.mkdtempSync(`${tmpdir()}/emqttd-app-`)
  const supervisor = new MockSupervisor()
  const port = await freePort(5)
  const container: Container = {
    data: `${root}/data`,
    ssl: `${root}/ssl`,
    share: `${root}/share`,
    memory: root,
    emqttd: [brokerProgram.command, ...brokerProgram.args],
    supervisorUrl: supervisor.server.url.origin,
    ingressAddress: "127.0.0.2",
    host: "localhost",
    address: "127.0.0.1",
    ports: { tcp: port, ws: port + 1, tls: port + 2, wss: port + 3, http: port + 4 }
  }
  const put = (name: string, text: string | Buffer) => {
    fs.mkdirSync(dirname(`${root}/${name}`), { recursive: true })
    fs.writeFileSync(`${root}/${name}`, text)
  }
  put("main.ts", `await (await import("${appFolder}/src/startApp.ts")).startApp(${JSON.stringify(container)})`)
  onTestFinished(() => {
    void supervisor.server.stop(true)
    fs.rmSync(root, { recursive: true })
  })
  const launch = (options: object, variables: object = {}) => {
    put("data/options.json", JSON.stringify({ ...appConfig().options, ...options }))
    const env = {
      BUN_OPTIONS: `--preload=${root}/main.ts`,
      EMQTTD_CONFIG: `${root}/emqttd.yaml`,
      SUPERVISOR_TOKEN: supervisor.token,
      ...variables
    }
    const app = { child: spawn(brokerProgram.command, [...brokerProgram.args], { env }), log: "" }
    for (const stream of [app.child.stdout, app.child.stderr]) stream.on("data", (chunk) => app.log += chunk)
    onTestFinished(() => ended(app.child, "SIGKILL"))
    return app
  }
  const start = async (options: object = {}, awaited = "find the broker at") => {
    const app = launch(options)
    await eventually(awaited, () => app.log.includes(awaited) || (assert.isNull(app.child.exitCode, app.log), false))
    return app
  }
  const mqtt = () => connect(port, "127.0.0.1")
  const httpFrom = (localAddress: string) => () => connect({ port: port + 4, host: "127.0.0.1", localAddress })
  return { container, httpFrom, launch, mqtt, put, start, supervisor }
}

describe("the app for Home Assistant", onlyIf(process.platform === "linux" && "Bun" in globalThis), () => {
  it("has the version of the broker", () => assert.strictEqual(appConfig().version, packageJson.version))

  it("announces itself, and follows Home Assistant's users, roles and outages", async () => {
    const { container, httpFrom, mqtt, start, supervisor } = await prepare()
    supervisor.service = { host: "core-mosquitto" }
    await start({ logins: [{ username: "meter", password: "meter-password" }] })
    for (
      const [found, username] of [[supervisor.discovery, "homeassistant"], [supervisor.service, "addons"]] as const
    ) {
      assert.include(found, { host: "localhost", port: container.ports.tcp, username })
      assert.strictEqual(await connack(mqtt, username, found!.password), 0)
    }
    assert.deepStrictEqual(
      [await connack(mqtt, "plug"), await connack(mqtt, "lamp", "wrong"), await connack(mqtt)],
      [0, 0x86, 0x87]
    )

    const ingress = httpFrom("127.0.0.2")
    const hasRole = (user: string, role: string) =>
      eventually(`${user}: ${role}`, async () => await roleOf(ingress, user) === role)
    await hasRole("admin", "administrator")
    assert.strictEqual(await roleOf(ingress, "owner"), "administrator")
    for (const user of ["plug", "former", "unknown"]) assert.strictEqual(await roleOf(ingress, user), "401")
    assert.strictEqual(await roleOf(ingress, "plug", "x-remote-user-id: id-admin"), "401")
    assert.strictEqual(await roleOf(httpFrom("127.0.0.3"), "admin"), "closed")
    supervisor.setGroup("admin", "system-users")
    await hasRole("admin", "401")

    supervisor.setCoreRunning(false)
    await hasRole("owner", "401")
    assert.deepStrictEqual(
      [await connack(mqtt, "lamp"), await connack(mqtt, "plug"), await connack(mqtt, "meter")],
      [0x88, 0, 0]
    )
    supervisor.afterAuth = () => supervisor.setCoreRunning(true)
    assert.strictEqual(await connack(mqtt, "lamp"), 0x88, "Home Assistant came back after the Supervisor's refusal")
    assert.strictEqual(await connack(mqtt, "lamp"), 0)
    await hasRole("owner", "administrator")
    supervisor.isReady = false
    assert.strictEqual(await connack(mqtt, "admin"), 0x88)
  })

  it("applies require_certificate, a pre-hashed password and Mosquitto's ACL file", async () => {
    const { container, mqtt, put, start, supervisor } = await prepare()
    const pem = (name: string) => fs.readFileSync(certificates().file(name))
    put("ssl/fullchain.pem", pem("server.crt"))
    put("ssl/privkey.pem", pem("server.key"))
    put("ssl/ca.pem", pem("ca.crt"))
    put("share/mosquitto/acl.conf", `\uFEFF# ACL\r\nacl_file ${container.share}/acl\r\nlog_type all\r\n`)
    put("share/acl", "user plug\ntopic readwrite plug/#\nuser sam\ntopic readwrite sam/#\n")
    const hash = pbkdf2Sync("meter-password", "salt-salt-salt-1", 1000, 64, "sha512")
    const password = `PBKDF2$sha512$1000$${btoa("salt-salt-salt-1")}$${hash.toString("base64")}`
    await start({
      logins: [{ username: "meter", password, password_pre_hashed: true }],
      require_certificate: true,
      cafile: "ca.pem",
      customize: { active: true, folder: "mosquitto" }
    })
    const overTls = (more: object) => () =>
      tls.connect({ port: container.ports.tls, host: "127.0.0.1", servername: "localhost", ca: pem("ca.crt"), ...more })
    const certified = overTls({ cert: pem("client.crt"), key: pem("client.key") })
    assert.strictEqual(await connack(certified, "meter"), 0)
    assert.strictEqual(await connack(certified, "meter", "wrong"), 0x86)
    assert.notStrictEqual(await connack(overTls({}), "meter"), 0)

    const plug = await connectAs(mqtt, { username: "PLUG", password: "plug-password" })
    const home = await connectAs(mqtt, supervisor.discovery!)
    await plug.publishAsync("plug/state", "on", { qos: 1 })
    assert.strictEqual(await plug.publishAsync("door/set", "", { qos: 1 }).catch(({ code }) => code), 0x87)
    await home.publishAsync("door/set", "", { qos: 1 })
    const sam = await connectAs(mqtt, { username: "ſam", password: "sam-password" })
    await sam.publishAsync("sam/state", "on", { qos: 1 })
    await Promise.all([plug.endAsync(), home.endAsync(), sam.endAsync()])
  })

  it("copies the retained messages of the app that provided the service, once, also after a failure", async () => {
    const [former, next] = [await prepare(), await prepare()]
    const stopped = await former.start()
    await ended(stopped.child, "SIGTERM")
    next.supervisor.service = { ...former.supervisor.service, host: "127.0.0.1" }
    const early = await next.start({ copy_retained: true })
    assert.include(early.log, "the copy from 127.0.0.1 has failed")
    assert.strictEqual(next.supervisor.service.host, "localhost")
    await ended(early.child, "SIGTERM")

    await former.start()
    const source = await connectAs(former.mqtt, former.supervisor.service!)
    await source.publishAsync("door/state", "open", { qos: 1, retain: true })
    await source.endAsync()
    await ended((await next.start({ copy_retained: true })).child, "SIGTERM")
    const login = next.supervisor.discovery!
    await next.start({ copy_retained: true })
    assert.deepStrictEqual(await retainedOf(await connectAs(next.mqtt, login), "door/#"), { "door/state": "open" })
  })

  it("opens the MQTT port although each optional part fails, and stops only to keep access rules", async () => {
    const { container, launch, mqtt, put, start } = await prepare()
    for (const name of ["ssl/fullchain.pem", "ssl/privkey.pem", "data/system-passwords.json"]) put(name, "")
    const options = {
      logins: [
        { username: "addons", password: "addons-password" },
        { username: "pump", password: "$6$a$b", password_pre_hashed: true },
        { username: "meter", password: "meter-password" }
      ],
      customize: { active: true, folder: "own" },
      copy_retained: true
    }
    const app = await start(options)
    for (const part of [/TLS ports stay closed/, /pump.* is skipped/, /own: .* is skipped/, /no other app provides/]) {
      assert.match(app.log, part)
    }
    assert.deepStrictEqual([await connack(mqtt, "meter"), await connack(mqtt, "addons")], [0, 0x86])
    await ended(app.child, "SIGKILL")

    const refusal = async () => {
      const refused = launch(options)
      assert.strictEqual((await once(refused.child, "close"))[0], 78)
      return refused.log
    }
    put("share/own/a.conf", `max_queued_messages 0\nacl_file ${container.share}/acl\n`)
    assert.match(await refusal(), /cannot start: .*a\.conf:2: acl_file/)
    put("share/acl", "pattern readwrite #")
    await ended((await start(options)).child, "SIGKILL")
    fs.rmSync(`${container.share}/own`, { recursive: true })
    assert.match(await refusal(), /access rules of .*a\.conf:2 would be lost/)
  })

  it("keeps the live store out of a hot backup, and in the backup of a stopped app", async () => {
    const { container: { data }, launch, mqtt, put, start, supervisor } = await prepare()
    const hook = async (name: "backup_pre" | "backup_post") => {
      const app = launch({}, { APP_HOOK: /APP_HOOK=(\w+)/.exec(appConfig()[name])?.[1] })
      assert.strictEqual((await once(app.child, "close"))[0], 0, app.log)
    }
    const archive = () => {
      const filter = (path: string) =>
        !appConfig().backup_exclude.includes(basename(path)) && !fs.lstatSync(path).isSocket()
      fs.cpSync(data, `${data}-archive`, { recursive: true, verbatimSymlinks: true, filter })
      return fs.readdirSync(`${data}-archive`, { recursive: true }).join("\n")
    }
    const restore = async () => {
      fs.rmSync(data, { recursive: true })
      fs.renameSync(`${data}-archive`, data)
      return await start()
    }
    const setDoor = async (state: string) => {
      const client = await connectAs(mqtt, supervisor.discovery!)
      await client.publishAsync("door", state, { qos: 1, retain: true })
      await client.endAsync()
    }
    const door = async () => (await retainedOf(await connectAs(mqtt, supervisor.discovery!), "door"))["door"]

    let app = await start()
    put("data/broker/own/ca.pem", "kept")
    await setDoor("in the snapshot")
    await hook("backup_pre")
    await setDoor("during the backup")
    assert.notInclude(archive(), "store.sqlite")
    await ended(app.child, "SIGKILL")
    app = await start()
    assert.strictEqual(await door(), "during the backup")
    await ended(app.child, "SIGKILL")
    app = await restore()
    assert.deepStrictEqual([await door(), fs.readFileSync(`${data}/broker/own/ca.pem`, "utf8")], [
      "in the snapshot",
      "kept"
    ])

    await hook("backup_pre")
    await hook("backup_post")
    await setDoor("before the crash")
    await ended(app.child, "SIGKILL")
    archive()
    app = await restore()
    assert.strictEqual(await door(), "before the crash")

    // A backup of 0.4.0 has the snapshot beside the broker's directory, whose store may be torn.
    await hook("backup_pre")
    await ended(app.child, "SIGKILL")
    archive()
    fs.rmSync(`${data}-archive/broker`)
    fs.renameSync(`${data}-archive/snapshot-files`, `${data}-archive/broker`)
    fs.writeFileSync(`${data}-archive/broker/store.sqlite`, "torn")
    await restore()
    assert.strictEqual(await door(), "before the crash")
  })

  it("folds user names like Python's strip and casefold", () => {
    const names = ["\x1f ſAM\u0085", "Straẞe", "ΟΔΟΣ", "ıİ", "\uFEFFa", "ꭰ", " "]
    assert.deepStrictEqual(names.map(foldUserName), ["sam", "strasse", "οδοσ", "ıi\u0307", "\uFEFFa", "Ꭰ", ""])
  })

  it("leaves out the options that it cannot honour, and maps the log options", async () => {
    const { container, put } = await prepare()
    const secure = (options: object) => secureListeners({ ...appConfig().options, ...options }, container)
    assert.isUndefined(secure({ require_certificate: true }))
    for (const name of ["fullchain", "privkey"]) put(`ssl/${name}.pem`, "")
    assert.hasAllKeys(secure({}), ["tls", "wss"])
    assert.isUndefined(secure({ require_certificate: true }))
    assert.isUndefined(secure({ certfile: "fullchain.pem/a" }))

    const settings = (options: object) => brokerSettings({ ...appConfig().options, ...options }, container, "")
    const levels = [{}, { debug: true }, { log_type: ["error", "warning"] }, { log_dest: ["none"] }]
    assert.deepStrictEqual(levels.map((one) => settings(one).log.level), [undefined, "debug", "warning", "error"])
    assert.deepStrictEqual(settings({}).home_assistant, { discovery: true })
    assert.deepStrictEqual(settings({ broker_entities: false }).home_assistant, { discovery: false })

    const hashed = { password: "$6$a$b:superuser", password_pre_hashed: true }
    for (const wrong of [{ username: "addons" }, { username: "#a" }, { username: "a\nb" }, { password: "" }, hashed]) {
      const logins = [{ username: "a", password: "b", ...wrong }]
      assert.lengthOf(passwordFile({ homeassistant: "1", addons: "2" }, logins, []).trim().split("\n"), 2)
    }
  })
})
