// Where the findings about a TLS set-up appear: `check`, `import`, the start, a reload, a change of settings, alerts.
import { afterAll, assert, beforeAll, describe, it, onTestFinished, vi } from "@effect/vitest"
import { Effect } from "effect"
import { writeFileSync } from "node:fs"
import { connect } from "node:tls"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { outboundFiles } from "../../../src/config/outboundFiles.ts"
import { certificateErrors } from "../../../src/manage/config/stored/fileErrors.ts"
import { nodeErrors } from "../../../src/manage/config/stored/nodeErrors.ts"
import { runtime } from "../../../src/base/platform/runtimeName.ts"
import { onlyIf } from "../../support/applicable.ts"
import { run } from "../../cli/EmqttdProcess.ts"
import { adminCall } from "../../support/adminCall.ts"
import { opensslMissing } from "../../support/certificates.ts"
import { freePort } from "../../support/freePort.ts"
import { fromToml } from "../../support/fromToml.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import { SmallPki } from "../../support/SmallPki.ts"

describe.skipIf(opensslMissing !== undefined)("the findings about TLS", () => {
  let pki: SmallPki
  beforeAll(() => {
    pki = new SmallPki({
      root: { isCa: true },
      brief: { isCa: true, days: 3 },
      later: { isCa: true, days: 100 },
      server: { by: "root" },
      device: { by: "root", extension: "extendedKeyUsage=clientAuth" }
    })
  })
  afterAll(() => pki.remove())

  const pair = (name: string) => `certificate = "${pki.path(`${name}.crt`)}"\nkey = "${pki.path(`${name}.key`)}"\n`
  const listener = (name: string, more = "") => `[listeners.tls]\naddress = "127.0.0.1"\nport = 0\n${pair(name)}${more}`
  const trusting = (ca: string) => `ca = "${pki.path(`${ca}.crt`)}"\nclient_certificate = "required"\n`
  const start = async (toml: string) => {
    const inner = await startInnerBroker(fromToml(toml))
    onTestFinished(inner.stop)
    return inner
  }
  const alerts = async (inner: InnerBroker): Promise<ReadonlyArray<string>> => {
    const { body } = await adminCall(inner, "GET", "/api/v1/attention")
    return body.concerns.filter(({ kind }) => kind === "certificate").map((one) => `${one.alert_kind} ${one.subject}`)
  }
  const written = (name: string, text: string) => (writeFileSync(pki.path(name), text), pki.path(name))

  it("check exits with 78 for an error, and with 0 for a warning", async () => {
    const wrong = await run(["check", "--config", written("wrong.toml", listener("device"))])
    assert.strictEqual(wrong.code, 78)
    assert.include(
      wrong.stderr,
      `listeners.tls.certificate: The certificate "device" in ${pki.path("device.crt")} lacks`
    )
    const soon = await run(["check", "--config", written("soon.toml", listener("server", trusting("brief")))])
    assert.strictEqual(soon.code, 0)
    assert.include(soon.stderr, `warning: listeners.tls.ca: The CA "brief" in ${pki.path("brief.crt")} expires at`)
  })

  it("a list of ciphers that the runtime rejects is named", onlyIf(runtime !== "deno"), async () => {
    const { settings } = fromToml(listener("server", 'ciphers = "AES128-SHA256"'))(defaultSettings)
    const [error] = await Effect.runPromise(certificateErrors(settings))
    assert.include(error?.message, 'ciphers: the runtime supports none of "AES128-SHA256"')
  })

  it("import notes them", async () => {
    const lines = `allow_anonymous true\nlistener 8883 127.0.0.1\ncertfile ${pki.path("device.crt")}\nkeyfile ${
      pki.path("device.key")
    }\n`
    assert.match((await run(["import", written("mosquitto.conf", lines)])).stdout, /^#.*"device"/m)
  })

  it("a broker starts despite an error, and takes other changes", async () => {
    const inner = await start(listener("device"))
    assert.deepStrictEqual(await alerts(inner), ["tls_unusable listeners.tls.certificate"])
    // A start would leave out stored settings that fail this check.
    assert.deepStrictEqual(await Effect.runPromise(nodeErrors(inner.broker.currentSettings)), [])
    assert.lengthOf(inner.lines.filter((line) => line.startsWith("TLS set-up needs attention")), 1)
    assert.strictEqual(
      (await adminCall(inner, "PATCH", "/api/v1/config/", { set: { "queue.capacity": 5 } })).status,
      200
    )
  })

  it("a listener keeps its files if the new ones would lock out all clients", async () => {
    const install = (name: string) => ["crt", "key"].map((end) => pki.join(`live.${end}`, `${name}.${end}`))
    install("server")
    const { broker, lines } = await start(listener("live"))
    install("device")
    await Effect.runPromise(broker.reload(broker.currentSettings))
    assert.match(lines.join("\n"), /the old one stays in force.*lacks the extended key usage serverAuth/)
    const port = broker.addresses.find(({ name }) => name === "tls")?.port ?? 0
    const socket = connect({ host: "127.0.0.1", port, rejectUnauthorized: false })
    await new Promise((resolve, reject) => socket.once("secureConnect", resolve).once("error", reject))
    assert.strictEqual(socket.getPeerCertificate().subject.CN, "server")
    socket.destroy()
  })

  it("a reload of settings with a new error is refused", async () => {
    const { broker } = await start(listener("server"))
    const reload = broker.nodeSettings.reload(fromToml(listener("device"))(broker.currentSettings))
    assert.match(
      (await Effect.runPromise(Effect.flip(reload))).errors.join(),
      /^listeners.tls.certificate: .*serverAuth/
    )
  })

  it("a dry run refuses an error at its key, and shows a warning", async () => {
    const inner = await start("")
    const upload = async (...names: ReadonlyArray<string>): Promise<string> =>
      (await adminCall(inner, "POST", "/api/v1/files", { name: "file", content: pki.text(...names) })).body.name
    const tried = async (name: string, ca: string) => {
      const [certificate, key] = [await upload(name), await upload(`${name}.key`)]
      const files = { certificate, key, ca: await upload(ca), client_certificate: "required" }
      const set = { "listeners.tls": { type: "tls", address: "127.0.0.1", port: await freePort(), ...files } }
      return (await adminCall(inner, "PATCH", "/api/v1/config/", { set, dry_run: true })).body
    }
    assert.deepStrictEqual((await tried("device", "root")).faults.map(({ key }) => key), ["listeners.tls.certificate"])
    assert.match((await tried("server", "brief")).warnings.join(), /listeners.tls.ca: The CA "brief"/)
  })

  it("the alerts follow the calendar, and the files of a sink", async () => {
    const sink = `[sinks.web]\ntype = "http"\nurl = "https://127.0.0.1:${await freePort()}/"\n`
    const inner = await start(`${listener("server", trusting("later"))}${sink}ca = "${pki.join("sink.pem", "brief")}"`)
    assert.deepStrictEqual(await alerts(inner), ["certificate_expiring sinks.web.ca"])
    pki.join("sink.pem", "root", "later")
    assert.deepStrictEqual(await alerts(inner), [])
    // Only this call sees the other date, because it is synchronous.
    const now = vi.spyOn(Date, "now").mockReturnValue(Date.now() + 90 * 86_400_000)
    const later = inner.broker.listeners.examined.flatMap(({ findings }) => findings)
    now.mockRestore()
    assert.deepStrictEqual(later.map(({ level, setting }) => `${level} ${setting}`), ["warning listeners.tls.ca"])
    assert.deepStrictEqual(await alerts(inner), [])
  })

  it("covers each table that names a file for an outbound connection", async () => {
    const { broker } = await start("")
    const { settings } = fromToml(`
      [bridges.cloud]
      addresses = ["mqtts://127.0.0.1:1"]
      topics = [{ filter = "#", direction = "out" }]
      ca = "/a"
      certificate = "/b"
      key = "/k"
      [sinks.db]
      type = "postgres"
      url = "postgres://u@127.0.0.1/d?sslmode=verify-full&sslrootcert=/c"
      [sinks.blind]
      type = "http"
      url = "https://127.0.0.1/"
      tls_verify = false
      ca = "/unused"
      [channels.hook]
      type = "webhook"
      url = "https://127.0.0.1/"
      ca = "/d"
      [auth_ldap]
      ca = "/e"
      [auth_jwt]
      jwks_ca = "/f"
    `)(broker.currentSettings)
    const named = outboundFiles(settings).flatMap(({ ca, certificate }) => [ca, certificate])
    assert.sameMembers(named.filter(({ file }) => file !== "").map(({ file, setting }) => `${setting} ${file}`), [
      "bridges.cloud.ca /a",
      "bridges.cloud.certificate /b",
      "sinks.db.url /c",
      "channels.hook.ca /d",
      "auth_ldap.ca /e",
      "auth_jwt.jwks_ca /f"
    ])
  })
})
