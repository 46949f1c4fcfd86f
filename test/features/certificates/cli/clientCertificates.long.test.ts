// Client certificates from the command to the revocation, with real clients on a broker with two workers and RSA keys.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import mqtt from "mqtt"
import { spawn, spawnSync } from "node:child_process"
import { once } from "node:events"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { missing as mosquittoMissing } from "../../../product/e2e/support/mosquittoClients.ts"
import { opensslMissing } from "../../../support/certificates.ts"
import { eventually } from "../../../support/eventually.ts"
import { freePort } from "../../../support/freePort.ts"
import { EmqttdProcess, run } from "../../../cli/EmqttdProcess.ts"

describe.skipIf(mosquittoMissing ?? opensslMissing)("client certificates", () => {
  const cwd = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-clients-"))
  let port = 0
  let broker: EmqttdProcess
  let clientCommand = ""
  const read = (name: string) => fs.readFileSync(path.join(cwd, name), "utf8")
  const ctl = async (...args: ReadonlyArray<string>) => {
    const { code, stderr, stdout } = await run(["ctl", ...args], { cwd })
    assert.strictEqual(code, 0, stderr)
    return stdout
  }
  const start = async () => {
    broker = new EmqttdProcess([], { cwd })
    await broker.told(/all workers are ready/)
  }
  const stop = () => (broker.signal("SIGTERM"), broker.ended)
  const shell = (command: string) => spawnSync("sh", ["-c", command], { cwd, encoding: "utf8" })
  const connect = (url: string, name: string) =>
    mqtt.connectAsync(url, {
      ca: read("emqttd-ca.crt"),
      cert: read(`${name}.crt`),
      key: read(`${name}.key`),
      protocolVersion: 5,
      reconnectPeriod: 0
    }, false)

  beforeAll(async () => {
    port = await freePort(3)
    const listeners = ["tls", "tcp", "ws"].flatMap((name, index) => [
      `--set=listeners.${name}.address=127.0.0.1`,
      `--set=listeners.${name}.port=${port + index}`
    ])
    const flags = ["--user=ann", "--hosts=127.0.0.1,my_host", "--key-type=rsa", "--workers=2", ...listeners]
    const { stderr, stdout } = await run(["init", ...flags], { cwd, input: "secret\n" })
    assert.include(stdout, "Java refuses the host name my_host", stderr)
    await start()
  })
  afterAll(async () => {
    await stop()
    fs.rmSync(cwd, { recursive: true })
  })

  it("work with the printed commands, and their keys are only in their files", async () => {
    const printed = await ctl("certificates", "client", "meter", "--key-type=rsa")
    await ctl(.../emqttd ctl (config set .*)/.exec(printed)?.[1]?.split(" ") ?? [])
    assert.strictEqual(await ctl("certificates", "authority"), read("emqttd-ca.crt"))
    clientCommand = /mosquitto_pub .*/.exec(printed)?.[0] ?? "false"
    assert.deepInclude(shell(clientCommand), { status: 0, stderr: "" })
    assert.notStrictEqual(shell(clientCommand.replace(/--cert .*\.key/, "-u ann -P secret")).status, 0)
    const onlyRsa = "-tls1_2 -cipher ECDHE-RSA-AES128-GCM-SHA256 -sigalgs RSA+SHA256 -cert meter.crt -key meter.key"
    const handshake = `openssl s_client -connect 127.0.0.1:${port} -CAfile emqttd-ca.crt -verify_return_error`
    assert.strictEqual(shell(`${handshake} ${onlyRsa}`).status, 0)
    const strict = "-x509_strict -purpose sslclient -CAfile data/files/emqttd-client-ca-*"
    assert.strictEqual(shell(`openssl verify ${strict} meter.crt`).status, 0)
    assert.include(
      printed,
      shell("openssl x509 -noout -serial -in meter.crt").stdout.trim().replace("serial=", "number ")
    )

    const key = read("meter.key")
    assert.strictEqual(fs.statSync(path.join(cwd, "meter.key")).mode & 0o777, 0o600)
    const line = key.split("\n")[5] ?? ""
    assert.notInclude(printed + broker.stderr, line)
    assert.strictEqual(shell(`grep -rlF -e '${line}' .`).stdout, "./meter.key\n")
    const [again, wrong] = await Promise.all(
      ["meter", "../a b"].map((name) => run(["ctl", "certificates", "client", name], { cwd }))
    )
    assert.include(again?.stderr, "meter.key exists already")
    assert.include(wrong?.stderr, "name: expected")
    assert.strictEqual(read("meter.key"), key)
    assert.deepStrictEqual(fs.readdirSync(cwd).filter((name) => name.endsWith(".key")), ["meter.key"])
  })

  it("are disconnected and refused after their revocation, also in a resumed session and after a restart", async () => {
    const other = JSON.parse(await ctl("certificates", "client", "other", "--json"))
    assert.notProperty(other, "key")
    const [certificate, key] = [/^server-[\da-f]+\./, /^server-key-/].map((pattern) =>
      fs.readdirSync(path.join(cwd, "data/files")).find((name) => pattern.test(name))
    )
    const wss = { type: "wss", certificate, key, ca: other.ca_file, client_certificate: "optional" }
    const values = Object.entries({ ...wss, certificate_as: "user_name_cn", authentication: "anonymous" })
    await ctl(
      "config",
      "set",
      "access.anonymous=loopback",
      ...values.map(([name, value]) => `listeners.ws.${name}=${value}`)
    )
    const urls = [`mqtts://127.0.0.1:${port}`, `wss://127.0.0.1:${port + 2}/mqtt`]
    const meters = await Promise.all([...urls, ...urls, ...urls].map((url) => connect(url, "meter")))
    const reasons: Array<number | undefined> = []
    for (const one of meters) one.on("disconnect", ({ reasonCode }) => reasons.push(reasonCode))
    const stays = await connect(urls[0] ?? "", "other")

    /** Completes a handshake. The result sends a CONNECT of MQTT 3.1.1, and returns the code of the CONNACK. */
    const handshake = async (flags: string) => {
      const child = spawn("openssl", `s_client -connect 127.0.0.1:${port} ${flags}`.split(" "), { cwd })
      let output = ""
      child.stdout.setEncoding("latin1").on("data", (text) => output += text)
      child.stdin.on("error", () => {})
      const closed = once(child, "close")
      await eventually("the handshake", () => output.includes("Verify return code"))
      return async () => {
        child.stdin.write(Buffer.from("100d00044d5154540402000000016e", "hex"))
        const at = () => output.indexOf(" \u0002\u0000")
        await eventually("the CONNACK", () => at() >= 0 || child.exitCode !== null)
        child.stdin.end()
        await closed
        return at() < 0 ? "closed" : output.charCodeAt(at() + 3)
      }
    }
    const versions = ["tls1_2", "tls1_3"]
    for (const version of versions) {
      // The authenticator accepts a resumed session only if that still has its certificate.
      for (const session of ["-sess_out", "-sess_in"]) {
        const sendConnect = await handshake(`-${version} -cert meter.crt -key meter.key ${session} ${version}`)
        assert.strictEqual(await sendConnect(), 0)
      }
    }
    await ctl("config", "set", "listeners.tls.connect_timeout=2m")
    const early = await handshake("-cert meter.crt -key meter.key")

    assert.match(
      await ctl("certificates", "revoke", "meter"),
      /^revoked: meter, serial number \w+\nstopped: 0 wills, 0 delayed messages\n$/
    )
    assert.strictEqual(await early(), 5)
    await eventually("all are disconnected", () => reasons.length === meters.length)
    assert.deepStrictEqual([...new Set(reasons)], [0x87])
    await stays.publishAsync("a", "b", { qos: 1 })
    await stays.endAsync()
    for (const version of versions) {
      const sendConnect = await handshake(`-${version} -cert meter.crt -key meter.key -sess_in ${version}`)
      assert.strictEqual(await sendConnect(), 5)
    }
    await broker.told(/the client certificate was revoked/)

    await stop()
    await start()
    assert.match(shell(clientCommand).stderr, /not authori[sz]ed/i)
    assert.match(await connect(urls[1] ?? "", "meter").then(String, String), /Not authorized/)
    assert.strictEqual(shell(clientCommand.replaceAll("meter", "other")).status, 0)
    assert.match(await ctl("certificates", "list"), /^meter .* revoked\nother .* valid$/m)
  })
})
