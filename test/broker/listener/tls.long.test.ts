// TLS listeners of a real broker: which certificate is shown to whom, which clients come in and under which name, what a bad handshake
// tells the operator, and certificates that are exchanged while clients are connected.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { spawn } from "node:child_process"
import { copyFileSync, writeFileSync } from "node:fs"
import { type AddressInfo, connect as connectTcp, createServer, type Socket } from "node:net"
import { join } from "node:path"
import { connect as connectTls, type ConnectionOptions, type TLSSocket } from "node:tls"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { defaultListener, type ListenerSettings } from "../../../src/config/Settings.ts"
import { readCertificates } from "../../../src/broker/listener/certificateFiles.ts"
import { runtimeName } from "../../../src/base/platform/runtimeName.ts"
import { RawClient } from "../../base/platform/RawClient.ts"
import { onlyIf } from "../../support/applicable.ts"
import { type CertificateName, Certificates, certificates, opensslMissing } from "../../support/certificates.ts"
import { fromToml } from "../../support/fromToml.ts"
import { type InnerBroker, startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"
import { connectBytes } from "../../support/packets.ts"
import { TestClient } from "../../support/TestClient.ts"
import { socketWire, upgradeRequest } from "../../support/Wire.ts"
import { clientFrame } from "../../support/wsPackage.ts"
import { stopClock } from "../../support/stopClock.ts"

if (opensslMissing !== undefined) console.log(`skipped: ${opensslMissing}`)
const onBun = runtimeName.startsWith("bun")
const onDeno = runtimeName.startsWith("deno")

let inner: InnerBroker | undefined
const sockets: Array<Socket> = []
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy()
  await inner?.stop()
  inner = undefined
})

const startWith = async (settings: Partial<ListenerSettings>): Promise<InnerBroker> => {
  const files = certificates()
  const listener: ListenerSettings = {
    ...defaultListener,
    name: "tls",
    type: "tls",
    address: "127.0.0.1",
    port: 0,
    certificate: files.file("server.crt"),
    key: files.file("server.key"),
    ...settings
  }
  return inner = await startInnerBrokerWithoutStore((all) => ({ ...all, listeners: [listener] }))
}

const portOf = ({ broker }: InnerBroker): number => broker.addresses[0]?.port ?? 0

/** A handshake that the client finds good; it verifies the server with the test's CA. */
const handshake = (broker: InnerBroker, options: ConnectionOptions = {}): Promise<TLSSocket> =>
  new Promise((resolve, reject) => {
    const ca = certificates().text("ca.crt")
    const socket = connectTls({ host: "127.0.0.1", port: portOf(broker), ca, servername: "localhost", ...options })
    sockets.push(socket)
    socket.once("secureConnect", () => resolve(socket))
    socket.once("error", reject)
  })

const as = (name: CertificateName): ConnectionOptions => {
  const { certificate, key } = certificates().pair(name)
  return { cert: certificate, key }
}

const mqtt = async (broker: InnerBroker, options: ConnectionOptions = {}, clientId = "x"): Promise<TestClient> => {
  const socket = await handshake(broker, options)
  return (await TestClient.over((events) => socketWire(socket, events), 5)).connect({ clientId })
}

/** With TLS 1.3 the client learns after its own handshake that it is not wanted. */
const refused = async (broker: InnerBroker, options: ConnectionOptions): Promise<void> => {
  const before = broker.broker.counters.tls_handshakes_failed_total
  await handshake(broker, options).then(
    (socket) =>
      new Promise<void>((resolve) => {
        socket.on("error", () => {})
        socket.once("close", () => resolve())
        socket.resume()
      }),
    () => {}
  )
  // The other end of the loop may hear of it a turn later.
  while (broker.broker.counters.tls_handshakes_failed_total === before) {
    await new Promise((resolve) => setImmediate(resolve))
  }
}

const nameShown = async (broker: InnerBroker, servername: string): Promise<unknown> => {
  const socket = await handshake(broker, { servername, checkServerIdentity: () => undefined })
  return socket.getPeerCertificate().subject.CN
}

describe.skipIf(opensslMissing !== undefined)("a TLS listener", () => {
  it.each(["TLSv1.2", "TLSv1.3"] as const)("speaks %s", async (version) => {
    const broker = await startWith({})
    const client = await mqtt(broker, { minVersion: version, maxVersion: version })
    await client.ping()
  })

  it("accepts only the configured versions", async () => {
    const broker = await startWith({ tlsVersions: ["1.3"] })
    await (await mqtt(broker)).ping()
    await refused(broker, { maxVersion: "TLSv1.2" })
  })

  it("shows each client the certificate for its server name", async () => {
    const files = certificates()
    const sniCertificates = ["other.example", "*.other.example"]
      .map((name) => `${name}=${files.file("other.crt")}:${files.file("other.key")}`)
    const broker = await startWith({ sniCertificates })
    assert.strictEqual(await nameShown(broker, "other.example"), "other.example")
    assert.strictEqual(await nameShown(broker, "A.Other.Example"), "other.example")
    assert.strictEqual(await nameShown(broker, "a.b.other.example"), "localhost")
    assert.strictEqual(await nameShown(broker, "localhost"), "localhost")
  })

  it("takes drives of Windows in the paths of a server name", async () => {
    const files = certificates()
    const { settings } = fromToml("", {
      "listeners.tls.certificate": files.file("other.crt"),
      "listeners.tls.key": files.file("other.key"),
      "listeners.tls.sni_certificates": "a.example=C:\\tls\\a.pem:d:/a.key"
    })(defaultSettings)
    const listener = settings.listeners.find(({ name }) => name === "tls")
    const { message } = await Effect.runPromise(Effect.flip(readCertificates(listener!, defaultSettings)))
    assert.strictEqual(message, "certificate of a.example C:\\tls\\a.pem: no such file")
  })

  it("reports a client without TLS, to the client and to the operator", async () => {
    const broker = await startWith({})
    const raw = await RawClient.connect(portOf(broker))
    raw.socket.write(connectBytes(4, { clientId: "plain" }))
    await raw.until(() => raw.closed || raw.ended)
    raw.socket.destroy()
    assert.isTrue(
      broker.lines.some((line) => /^TLS handshake failed .*"listener":"tls"/.test(line)),
      broker.lines.join()
    )
    assert.isFalse(
      broker.lines.some((line) => line.includes("SSL routines")),
      broker.lines.join()
    )
  })
})

describe.skipIf(opensslMissing !== undefined)("max_record_size", () => {
  /** Receives a message of 6,000 bytes through a relay. Returns the sizes of the largest records of the broker. */
  const recordSizes = async (broker: InnerBroker, options: ConnectionOptions, preface = "") => {
    const chunks: Array<Buffer> = []
    const relay = createServer((near) => {
      const far = connectTcp({ host: "127.0.0.1", port: portOf(broker) })
      for (const socket of [near, far]) sockets.push(socket.on("error", () => {}))
      far.write(preface)
      near.pipe(far).on("data", (chunk: Buffer) => chunks.push(chunk)).pipe(near)
    })
    await new Promise<void>((resolve) => relay.listen(0, "127.0.0.1", resolve))
    const client = await mqtt(broker, { ...options, port: (relay.address() as AddressInfo).port })
    relay.close()
    await client.subscribe("big")
    const handshakeBytes = Buffer.concat(chunks).length
    client.send({ cmd: "publish", topic: "big", payload: "x".repeat(6_000), qos: 0, dup: false, retain: false })
    assert.strictEqual((await client.receive("publish")).payload.length, 6_000)
    const wire = Buffer.concat(chunks)
    const sizes = { handshake: 0, message: 0 }
    for (let at = 0; at < wire.length; at += 5 + wire.readUInt16BE(at + 3)) {
      const part = at < handshakeBytes ? "handshake" : "message"
      sizes[part] = Math.max(sizes[part], wire.readUInt16BE(at + 3))
    }
    return sizes
  }
  /** Encryption adds up to 24 bytes. */
  const limit = 512 + 24

  it.each(["TLSv1.2", "TLSv1.3"] as const)("limits the records of %s on the wire", async (maxVersion) => {
    assert.isAbove((await recordSizes(await startWith({}), { maxVersion })).message, 6_000)
    await inner?.stop()
    inner = undefined
    if (onDeno) {
      const failed = await startWith({ maxRecordSize: 512 }).then(() => "started", String)
      return assert.include(failed, "listener tls: max_record_size: Deno does not support this setting")
    }
    const sizes = await recordSizes(await startWith({ maxRecordSize: 512 }), { maxVersion })
    assert.isAtMost(sizes.message, limit)
    if (onBun) assert.isAtMost(sizes.handshake, limit)
  })

  it("also applies after a PROXY header", onlyIf(!onDeno), async () => {
    const broker = await startWith({ maxRecordSize: 512, proxyProtocol: true })
    assert.isAtMost((await recordSizes(broker, {}, "PROXY TCP4 127.0.0.9 127.0.0.1 4711 8883\r\n")).message, limit)
  })
})

describe.skipIf(opensslMissing !== undefined)("client certificates", () => {
  const withCa = (settings: Partial<ListenerSettings>) => startWith({ ca: certificates().file("ca.crt"), ...settings })

  it("required: accepts only clients with a valid certificate", async () => {
    const broker = await withCa({ clientCertificate: "required" })
    await (await mqtt(broker, as("client"))).ping()
    await refused(broker, {})
    await refused(broker, as("stranger"))
    assert.strictEqual(broker.broker.counters.connections_opened_total, 1)
  })

  it("a refused client gets a TLS alert, if the runtime can send one", async () => {
    /** The alerts that `openssl s_client` has read. */
    const alerts = (broker: InnerBroker, version: string, name?: CertificateName): Promise<string> => {
      const files = certificates()
      const pair = name === undefined ? [] : ["-cert", files.file(`${name}.crt`), "-key", files.file(`${name}.key`)]
      const options = [
        "-connect",
        `127.0.0.1:${portOf(broker)}`,
        `-${version}`,
        "-CAfile",
        files.file("ca.crt"),
        "-msg"
      ]
      // With an open input it stays until the server ends.
      const client = spawn("openssl", ["s_client", ...options, ...pair], { stdio: ["pipe", "pipe", "ignore"] })
      let text = ""
      client.stdout.on("data", (part) => text += String(part))
      return new Promise((resolve) =>
        client.once(
          "close",
          () => resolve([...text.matchAll(/<<<.*Alert.*, (\w+ \w+)/g)].map(([, alert]) => alert).join())
        )
      )
    }
    const required = await withCa({ clientCertificate: "required" })
    // Deno may close the socket before its alert has left.
    if (onBun) {
      assert.match(await alerts(required, "tls1_2"), /^fatal (?:handshake_failure|certificate_required)$/)
      assert.strictEqual(await alerts(required, "tls1_3"), "fatal certificate_required")
      for (const version of ["tls1_2", "tls1_3"]) {
        assert.strictEqual(await alerts(required, version, "stranger"), "warning close_notify")
      }
    }
    await required.stop()
    const optional = await withCa({ clientCertificate: "optional" })
    for (const version of ["tls1_2", "tls1_3"]) {
      assert.strictEqual(await alerts(optional, version, "stranger"), "warning close_notify")
    }
  })

  it("optional: accepts clients without a certificate, but not with an invalid one", async () => {
    const broker = await withCa({ clientCertificate: "optional" })
    await (await mqtt(broker, as("client"), "a")).ping()
    await (await mqtt(broker, {}, "b")).ping()
    await refused(broker, as("stranger"))
    assert.strictEqual(broker.broker.counters.connections_opened_total, 2)
  })

  it.each(
    [
      ["client_id_cn", "client-1"],
      ["client_id_dn", "CN=client-1,O=emqttd test"]
    ] as const
  )("certificate_as = %s: the client id is %s, whatever CONNECT says", async (certificateAs, clientId) => {
    const broker = await withCa({ clientCertificate: "required", certificateAs })
    await mqtt(broker, as("client"), "somebody else")
    assert.strictEqual(broker.session(clientId).clientId, clientId)
  })

  it.each(["TLSv1.2", "TLSv1.3"] as const)(
    "a client that takes up its session of %s again is who it was",
    async (version) => {
      if (!onBun) return // Deno's client keeps no session; with openssl s_client its server does the same.
      const broker = await withCa({ clientCertificate: "optional", certificateAs: "client_id_cn" })
      const options = { ...as("client"), minVersion: version, maxVersion: version }
      const first = await handshake(broker, options)
      const ticket = new Promise<Buffer>((resolve) => first.once("session", resolve))
      const client = await (await TestClient.over((events) => socketWire(first, events), 5)).connect({ clientId: "a" })
      const session = version === "TLSv1.2" ? first.getSession() ?? await ticket : await ticket
      client.drop()
      const again = await handshake(broker, { ...options, session })
      const second = await (await TestClient.over((events) => socketWire(again, events), 5)).connect({ clientId: "b" })
      await second.ping()
      assert.strictEqual(broker.connection("client-1").clientId, "client-1")
      assert.isTrue(again.isSessionReused())
    }
  )

  it("the certificate's name also counts over WebSocket", async () => {
    const broker = await withCa({ type: "wss", clientCertificate: "required", certificateAs: "client_id_cn" })
    const socket = await handshake(broker, as("client"))
    let received = Buffer.alloc(0)
    socket.on("data", (chunk) => received = Buffer.concat([received, Buffer.from(chunk)]))
    socket.write(upgradeRequest())
    socket.write(clientFrame(2, connectBytes(4, { clientId: "x" }), true))
    while (!received.includes(Buffer.from("20020000", "hex"))) {
      await new Promise((resolve) => socket.once("data", resolve))
    }
    assert.strictEqual(broker.session("client-1").clientId, "client-1")
  })

  it("pages of another origin cannot use a browser's certificate", async () => {
    const broker = await withCa({ type: "wss", clientCertificate: "optional" })
    const host = `127.0.0.1:${portOf(broker)}`
    const status = async (origin: string, options: ConnectionOptions): Promise<string> => {
      const socket = await handshake(broker, options)
      const head = upgradeRequest("/mqtt", ["Sec-WebSocket-Protocol: mqtt", `Origin: ${origin}`])
      socket.write(head.replace("Host: 127.0.0.1", `Host: ${host}`))
      return new Promise((resolve) => socket.once("data", (bytes) => resolve(String(bytes).slice(9, 12))))
    }
    assert.strictEqual(await status(`https://${host}`, as("client")), "101")
    assert.strictEqual(await status("https://localhost:9", as("client")), "403")
    assert.strictEqual(await status("https://localhost:9", {}), "101")
  })

  it("the mount point uses the certificate's user name", async () => {
    const broker = await withCa({ clientCertificate: "required", certificateAs: "user_name_cn", mountpoint: "of/%u/" })
    const client = await mqtt(broker, as("client"), "m")
    await client.subscribe("a")
    assert.deepStrictEqual([...broker.session("m").subscriptions?.topicFilters() ?? []], ["of/client-1/a"])
  })

  it("uses all CAs and all revocation lists of the files", async () => {
    const second = new Certificates("Second CA")
    const folder = second.folder
    const both = (name: string) => {
      const file = join(folder, `both-${name}`)
      writeFileSync(file, certificates().text(name) + second.text(name))
      return file
    }
    const broker = await withCa({ clientCertificate: "required", ca: both("ca.crt"), crl: both("crl.pem") })
    const pairOf = (files: Certificates, name: CertificateName): ConnectionOptions => {
      const { certificate, key } = files.pair(name)
      return { cert: certificate, key }
    }
    for (const files of [certificates(), second]) {
      await (await mqtt(broker, pairOf(files, "client"), folder)).ping()
      await refused(broker, pairOf(files, "revoked"))
    }
  })

  it("one that is on the list of revoked ones is not good", async () => {
    const broker = await withCa({ clientCertificate: "required", crl: certificates().file("crl.pem") })
    await (await mqtt(broker, as("client"))).ping()
    await refused(broker, as("revoked"))
  })

  it(
    "one that is revoked while its client is connected: the client goes with the next reload",
    async () => {
      const crl = certificates().file("crl-in-force.pem")
      copyFileSync(certificates().file("crl-empty.pem"), crl)
      const broker = await withCa({ clientCertificate: "required", crl })
      const good = await mqtt(broker, as("client"), "good")
      const revoked = await mqtt(broker, as("revoked"), "revoked")
      copyFileSync(certificates().file("crl.pem"), crl)
      await Effect.runPromise(broker.broker.reload(broker.broker.services.settings))
      assert.strictEqual((await revoked.receive("disconnect")).reasonCode, 0x87)
      await good.ping()
      assert.strictEqual(broker.broker.counters.connections_revoked_total, 1)
    }
  )
})

describe.skipIf(opensslMissing !== undefined)("handshakes under way", () => {
  /** Connections that say nothing at all. */
  const silent = async (broker: InnerBroker, count: number): Promise<ReadonlyArray<RawClient>> => {
    const opened: Array<RawClient> = []
    for (let i = 0; i < count; i++) opened.push(await RawClient.connect(portOf(broker)))
    sockets.push(...opened.map(({ socket }) => socket))
    return opened
  }

  it("max_handshakes: closes further connections, does not affect connected clients, and later accepts new ones", async () => {
    const broker = await startWith({ maxHandshakes: 3 })
    const client = await mqtt(broker, {}, "early")
    const waiting = await silent(broker, 3)
    const [fourth] = await silent(broker, 1)
    await fourth?.until(() => fourth.closed || fourth.ended)
    assert.strictEqual(broker.broker.counters.tls_handshakes_refused_total, 1)
    assert.match(broker.lines.join("\n"), /new clients are refused .*listeners\.\w+\.max_handshakes/)
    assert.isTrue(waiting.every((one) => !one.closed && !one.ended))
    await client.ping()
    for (const one of waiting) one.socket.destroy()
    // Each one that has gone makes room for another.
    let late: TestClient | undefined
    while (late === undefined) late = await mqtt(broker, {}, "late").catch(() => undefined)
    await late.ping()
  })

  it("closes connections of banned addresses and of too fast ones before the handshake", async () => {
    const broker = await startWith({})
    const { bans, counters, settings } = broker.broker.services
    const value = "127.0.0.1"
    bans.add({ kind: "address", value, reason: "", by: "ctl", since: 0, until: Infinity })
    const [banned] = await silent(broker, 1)
    await banned?.until(() => banned.closed || banned.ended)
    assert.deepStrictEqual([counters.connections_banned_total, counters.tls_handshakes_refused_total], [1, 1])
    bans.remove("address", value, "ctl")
    broker.broker.overload.limit({ ...settings.limits, connectionRatePerAddress: 1 })
    stopClock(broker.broker)
    const client = await mqtt(broker, {}, "first")
    const [fast] = await silent(broker, 1)
    await fast?.until(() => fast.closed || fast.ended)
    assert.deepStrictEqual([counters.connections_rate_exceeded_total, counters.tls_handshakes_refused_total], [1, 2])
    await client.ping()
  })

  it("closes a handshake that takes too long", async () => {
    const broker = await startWith({ handshakeTimeoutMillis: 100 })
    const [one] = await silent(broker, 1)
    await one?.until(() => one.closed || one.ended)
    assert.isTrue(broker.lines.some((line) => /^TLS handshake failed .*(took too long|timeout)/.test(line)))
    assert.strictEqual(broker.broker.counters.tls_handshakes_failed_total, 1)
  })
})

describe.skipIf(opensslMissing !== undefined)("certificates that are exchanged", () => {
  const put = (name: CertificateName): { certificate: string; key: string } => {
    const files = certificates()
    const target = { certificate: files.file("live.crt"), key: files.file("live.key") }
    copyFileSync(files.file(`${name}.crt`), target.certificate)
    copyFileSync(files.file(`${name}.key`), target.key)
    return target
  }
  const reload = ({ broker }: InnerBroker) => Effect.runPromise(broker.listeners.apply(broker.listeners["settings"]))

  it("new clients see the new certificate, and no client is disconnected", async () => {
    const broker = await startWith(put("server"))
    const early = await mqtt(broker, {}, "early")
    assert.strictEqual(await nameShown(broker, "localhost"), "localhost")
    put("other")
    await reload(broker)
    assert.strictEqual(await nameShown(broker, "localhost"), "other.example")
    const nameless = await handshake(broker, { servername: "", checkServerIdentity: () => undefined })
    assert.strictEqual(nameless.getPeerCertificate().subject.CN, "other.example")
    await early.ping()
    assert.include(broker.lines, `certificate changed {"listener":"tls"}`)
  })

  it.each(
    [
      [
        "a key of another",
        (): string => certificates().text("client.key"),
        "certificate and its key do not belong together"
      ],
      ["no key", (): string => "nothing", "key of certificate: there is no PEM private key in it"]
    ] as const
  )("a bad pair (%s) keeps the former and says why", async (_, key, reason) => {
    const broker = await startWith(put("server"))
    writeFileSync(certificates().file("live.key"), key())
    await reload(broker)
    assert.strictEqual(await nameShown(broker, "localhost"), "localhost")
    const fields = { listener: "tls", reason }
    assert.include(broker.lines, `certificate not changed: the old one stays in force ${JSON.stringify(fields)}`)
    put("other")
    await reload(broker)
    assert.strictEqual(await nameShown(broker, "localhost"), "other.example")
  })
})

describe.skipIf(opensslMissing !== undefined)("behind a proxy", () => {
  it("reads the PROXY header before the handshake", async () => {
    const broker = await startWith({ proxyProtocol: true })
    const below = connectTcp({ host: "127.0.0.1", port: portOf(broker) })
    sockets.push(below)
    below.write("PROXY TCP4 127.0.0.9 127.0.0.1 4711 8883\r\n")
    const client = await mqtt(broker, { socket: below }, "behind")
    await client.ping()
    assert.strictEqual(broker.connection("behind").remoteAddress, "127.0.0.9:4711")
    const raw = await RawClient.connect(portOf(broker))
    raw.socket.write(Buffer.from("16030100", "hex"))
    await raw.until(() => raw.closed || raw.ended)
    raw.socket.destroy()
    assert.strictEqual(broker.broker.counters.proxy_headers_failed_total, 1)
  })
})
