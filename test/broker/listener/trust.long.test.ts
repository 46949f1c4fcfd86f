// What an operator sees when trust changes, and tickets that are shown to another listener.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import mqtt from "mqtt"
import { spawn } from "node:child_process"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { onTestFinished } from "vitest"
import { defaultListener, type ListenerSettings, type Settings } from "../../../src/config/Settings.ts"
import { devicesOn } from "../../../src/features/devices/DevicesService.ts"
import { adminCall } from "../../support/adminCall.ts"
import { opensslMissing } from "../../support/certificates.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { connectBytes } from "../../support/packets.ts"
import { type Certified, certify, crlOf } from "../../support/TestPki.ts"
import { TlsClient } from "../../support/TlsClient.ts"

const [first, second] = [certify("first"), certify("second")]
const server = certify("server", { by: first })
const [pump, valve] = [certify("pump", { by: first }), certify("valve", { by: second })]

const start = async (...listeners: ReadonlyArray<Partial<ListenerSettings>>) => {
  const port = await freePort(listeners.length)
  let folder = ""
  const inner = await startInnerBroker((settings) => {
    folder = settings.node.dataDir
    const files = { certificate: server.cert, key: server.key, first: first.cert, second: second.cert }
    const all = {
      ...files,
      pump: pump.cert + pump.key,
      both: first.cert + second.cert,
      crl: crlOf(first, [pump]) + crlOf(second)
    }
    for (const [name, text] of Object.entries(all)) writeFileSync(join(folder, name), text)
    const pair = { certificate: join(folder, "certificate"), key: join(folder, "key") }
    const usual = { ...defaultListener, ...pair, type: "tls", address: "127.0.0.1" } as const
    return {
      ...settings,
      listeners: listeners.map((one, index) => ({
        ...usual,
        clientCertificate: "optional",
        name: `tls${index}`,
        port: port + index,
        ...one,
        ca: join(folder, one.ca ?? "both")
      }))
    }
  })
  onTestFinished(inner.stop)
  const { broker } = inner
  const open = async (client: Certified | undefined) => {
    const one = await TlsClient.open({ port, ca: first.cert, ...client && { cert: client.cert, key: client.key } })
    onTestFinished(() => one.close())
    return one
  }
  const connect = async (client: Certified | undefined) => {
    const one = await open(client)
    assert.isTrue(await one.isAccepted())
    return one
  }
  const changed = (change: Partial<ListenerSettings>, whenRevoked: "disconnect" | "keep" = "disconnect"): Settings => {
    const settings = broker.currentSettings
    const authentication = { ...settings.authentication, whenRevoked }
    return { ...settings, authentication, listeners: settings.listeners.map((one) => ({ ...one, ...change })) }
  }
  return { inner, broker, port, open, connect, changed, file: (name: string) => join(folder, name) }
}

describe("a change of trust in the settings", () => {
  it("is foreseen by a dry run, and gives each client's entry its reason", async () => {
    const { broker, changed, connect, file, inner } = await start({})
    const [ofFirst, ofSecond, plain] = [await connect(pump), await connect(valve), await connect(undefined)]
    const count = (settings: Settings) => Effect.runPromise(broker.countRevoked(settings))
    const strict = { ca: file("second"), clientCertificate: "required" } as const
    const changes = [{}, { ca: file("second") }, { crl: file("crl") }, { ca: file("missing") }, strict]
    assert.deepStrictEqual(await Promise.all(changes.map((change) => count(changed(change)))), [0, 1, 1, 0, 2])
    assert.strictEqual(await count(changed(strict, "keep")), 0)

    await Effect.runPromise(broker.reload(changed(strict)))
    for (const [client, reason] of [[ofFirst, /does not trust the CA/], [plain, /no client certificate/]] as const) {
      await client.mqtt?.receive("disconnect", { reasonCode: 0x87 })
      assert.match(JSON.stringify((await adminCall(inner, "GET", `/api/v1/devices/${client.clientId}`)).body), reason)
    }
    const facts = (systemNow: number) => devicesOn(broker).find(ofFirst.clientId)?.facts(0, systemNow)
    assert.deepStrictEqual([Date.now(), 2 ** 48].map((at) => facts(at)?.hasExpiredCertificate), [false, true])
    await Effect.runPromise(broker.reload(changed(strict)))
    await ofSecond.mqtt?.ping()
    assert.strictEqual(broker.counters.connections_revoked_total, 2)
  })

  it('with when_revoked = "keep" refuses only a CONNECT that comes later', async () => {
    const { broker, changed, connect, file, open } = await start({ connectTimeoutMillis: 600_000 })
    const [connected, late] = [await connect(pump), await open(pump)]
    await eventually("both connections", () => broker.connections === 2)
    await Effect.runPromise(broker.reload(changed({ ca: file("second") }, "keep")))
    assert.isFalse(await late.isAccepted())
    await connected.mqtt?.ping()
  })

  it("disconnects a client over WebSocket", async () => {
    const { broker, changed, file, port } = await start({ type: "wss" })
    const options = { ca: first.cert, cert: pump.cert, key: pump.key, rejectUnauthorized: false, reconnectPeriod: 0 }
    const client = await mqtt.connectAsync(`wss://127.0.0.1:${port}/mqtt`, { ...options, protocolVersion: 5 }, false)
    onTestFinished(() => void client.end(true))
    const reasonCode = new Promise((resolve) => client.once("disconnect", (packet) => resolve(packet.reasonCode)))
    await Effect.runPromise(broker.reload(changed({ crl: file("crl") })))
    assert.strictEqual(await reasonCode, 0x87)
  })
})

// Deno resumes the sessions of all its listeners, but not as a client. So the client is OpenSSL.
describe.skipIf(opensslMissing !== undefined).each(["tls1_2", "tls1_3"])("a ticket of %s", (version) => {
  const visit = async (cwd: string, port: number, flags: string) => {
    const child = spawn("openssl", `s_client -connect 127.0.0.1:${port} -${version} ${flags}`.split(" "), { cwd })
    let [output, isClosed] = ["", false]
    child.on("close", () => isClosed = true).stdout.setEncoding("latin1").on("data", (text) => output += text)
    child.stdin.on("error", () => {}).write(connectBytes(4, { clientId: "openssl" }))
    const isAccepted = () => output.includes("\x20\x02\x00\x00")
    await eventually("the CONNACK or the end", () => isAccepted() || isClosed)
    child.stdin.end()
    await eventually("the end of OpenSSL", () => isClosed)
    return { isAccepted: isAccepted(), isResumed: /^Reused,/m.test(output) }
  }

  it.each(
    [
      ["another CA", "-servername localhost -cert pump", { ca: "second" }],
      ["a required certificate", "-noservername", { clientCertificate: "required" }]
    ] as const
  )("opens no listener with %s", async (_, flags, other) => {
    const { file, port } = await start({}, other)
    assert.isTrue((await visit(file(""), port, `${flags} -sess_out ticket`)).isAccepted)
    const again = (to: number) => visit(file(""), to, `${flags} -sess_in ticket`)
    assert.deepStrictEqual(await again(port), { isAccepted: true, isResumed: true })
    assert.isFalse((await again(port + 1)).isAccepted)
  })
})
