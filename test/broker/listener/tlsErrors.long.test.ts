// Real clients make the usual mistakes with TLS. The event of their address names the cause.
import { assert, describe, it } from "@effect/vitest"
import { spawn, spawnSync } from "node:child_process"
import { existsSync, writeFileSync } from "node:fs"
import { connect } from "node:net"
import { basename, delimiter, join } from "node:path"
import { connect as connectTls } from "node:tls"
import type { TestContext } from "vitest"
import { defaultListener, type ListenerSettings } from "../../../src/config/Settings.ts"
import { describeEvent } from "../../../src/metrics/describeEvent.ts"
import { runtime } from "../../../src/base/platform/runtimeName.ts"
import { onlyIf } from "../../support/applicable.ts"
import { Certificates, certificates, opensslMissing } from "../../support/certificates.ts"
import { eventually } from "../../support/eventually.ts"
import { startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"
import { connectBytes } from "../../support/packets.ts"
import { upgradeRequest } from "../../support/Wire.ts"

const onDeno = runtime === "deno"
const source = (name: string) => join(import.meta.dirname, "tlsClients", name)
const runs = (command: string, ...args: ReadonlyArray<string>) => spawnSync(command, args).error === undefined

/** A file of the test CA. `foreign-ca.crt` is another CA, and `foreign.crt` its client. */
const file = (name: string) => certificates().file(name)
const pair = (name: string) => ({ certificate: file(`${name}.crt`), key: file(`${name}.key`) })
if (opensslMissing === undefined) {
  const foreign = new Certificates("Foreign CA")
  writeFileSync(file("expired.key"), certificates().expired().key)
  writeFileSync(file("foreign-ca.crt"), foreign.text("ca.crt"))
  for (const type of ["crt", "key"]) writeFileSync(file(`foreign.${type}`), foreign.text(`client.${type}`))
}

interface Attempt {
  readonly port: string
  readonly version: string
  readonly ca: string
  readonly certificate: string
  readonly key: string
  readonly needsRsa: boolean
}

interface Client {
  readonly name: string
  readonly isMissing: boolean
  readonly versions: ReadonlyArray<string>
  /** True if the client always offers TLS 1.3 too. Then the listener has to choose 1.2. */
  readonly hasNoMaximum?: true
  readonly command: (attempt: Attempt) => readonly [string, ...Array<string>]
}

const common = ({ ca, certificate, key, port }: Attempt) => [port, "localhost", ca, certificate, key]
const rsaCipher = "ECDHE-RSA-AES128-GCM-SHA256"
const cipher = ({ needsRsa, version }: Attempt) => needsRsa ? rsaCipher : version === "1.1" ? "DEFAULT:@SECLEVEL=0" : ""

const compileMbedTls = () =>
  spawnSync("cc", ["-o", file("mbedtls"), source("mbedtls.c"), "-lmbedtls", "-lmbedx509", "-lmbedcrypto"]).status === 0

const mbedTls: Client = {
  name: "mbedTLS (libmbedtls-dev)",
  isMissing: opensslMissing !== undefined || !compileMbedTls(),
  versions: ["1.1", "1.2"],
  command: (attempt) => [
    file("mbedtls"),
    ...common(attempt),
    attempt.needsRsa ? "TLS-ECDHE-RSA-WITH-AES-128-GCM-SHA256" : "",
    attempt.version === "1.1" ? "2" : "3"
  ]
}

const script = (program: string, name: string): Client => ({
  name: basename(program),
  isMissing: !runs(program, "--version"),
  versions: ["1.1", "1.2", "1.3"],
  command: (attempt) => [program, source(name), ...common(attempt), cipher(attempt), attempt.version]
})

/** `bun --bun` puts itself on the path under the name node. */
const node =
  (process.env.PATH ?? "").split(delimiter).map((folder) => join(folder, "node")).find((path) =>
    existsSync(path) &&
    spawnSync(path, ["-e", "process.exit(process.versions.bun ?? process.versions.deno ? 1 : 0)"]).status === 0
  ) ?? "/no/node"

const clients: ReadonlyArray<Client> = [
  {
    name: "mosquitto_pub",
    isMissing: !runs("mosquitto_pub", "--help"),
    versions: ["1.2", "1.3"],
    hasNoMaximum: true,
    command: ({ ca, certificate, key, needsRsa, port, version }) => [
      "mosquitto_pub",
      ...["-h", "localhost", "-p", port, "--cafile", ca, "--tls-version", `tlsv${version}`, "-t", "a", "-n"],
      ...(needsRsa ? ["--ciphers", rsaCipher] : []),
      ...(certificate === "" ? [] : ["--cert", certificate, "--key", key])
    ]
  },
  script("python3", "python.py"),
  script(node, "node.cjs"),
  mbedTls
]

interface Mistake {
  readonly name: string
  readonly listener?: () => Partial<ListenerSettings>
  readonly attempt?: () => Partial<Attempt>
  readonly versions?: ReadonlyArray<string>
  readonly event: RegExp
}

const mutual = (): Partial<ListenerSettings> => ({ ca: file("ca.crt"), clientCertificate: "required" })
const mistakes: ReadonlyArray<Mistake> = [
  {
    name: "unknown CA",
    attempt: () => ({ ca: file("foreign-ca.crt") }),
    event: /does not trust the certificate: it does not know the CA.*\. Give the client the certificate of the CA/
  },
  {
    name: "wrong host name",
    listener: () => pair("other"),
    event: onDeno ? /does not trust the certificate: .*host name/ : /it is not for the host name "localhost"\. Connect/
  },
  { name: "expired certificate", listener: () => pair("expired"), event: /it has expired at 2020-02-01T.*\. Renew/ },
  {
    name: "no shared cipher",
    attempt: () => ({ needsRsa: true }),
    versions: ["1.2"],
    event: /share no cipher: the certificate has an ECDSA key.*--key-type rsa/
  },
  { name: "an old client", versions: ["1.1"], event: /share no TLS version: the broker accepts 1.2 and 1.3\. Update/ },
  { name: "only 1.3", listener: () => ({ tlsVersions: ["1.3"] }), versions: ["1.2"], event: /accepts 1.3\. Change/ },
  { name: "only 1.2", listener: () => ({ tlsVersions: ["1.2"] }), versions: ["1.3"], event: /accepts 1.2\. Change/ },
  { name: "no client certificate", listener: mutual, event: /the client has sent no certificate\. Give/ },
  {
    name: "expired client certificate",
    listener: mutual,
    attempt: () => pair("expired"),
    event: /the client's certificate .*has expired/
  },
  {
    name: "foreign client certificate",
    listener: mutual,
    attempt: () => pair("foreign"),
    event: /the client's certificate is from an unknown CA/
  },
  {
    name: "foreign optional client certificate",
    listener: () => ({ ...mutual(), clientCertificate: "optional" }),
    attempt: () => pair("foreign"),
    versions: ["1.3"],
    event: /the client's certificate is from an unknown CA/
  }
]

const start = async (context: TestContext, settings: Partial<ListenerSettings> = {}) => {
  const usual = { name: "tls", type: "tls", address: "127.0.0.1", port: 0, ...pair("server") } as const
  const listeners = [{ ...defaultListener, ...usual, ...settings }]
  const inner = await startInnerBrokerWithoutStore((all) => ({ ...all, listeners }))
  context.onTestFinished(() => inner.stop())
  const refusal = new Promise<string>((resolve) => {
    inner.broker.observers.set(context, {
      clientEvent: (_, address, info) => {
        if (info.event === "refused") resolve(`${address} ${describeEvent(info)}`)
      }
    })
  })
  return { inner, refusal, port: inner.broker.addresses[0]?.port ?? 0 }
}

const connectPacket = connectBytes(4, { clientId: "device" })

const run = (context: TestContext, client: Client, port: number, attempt: Partial<Attempt>, input = connectPacket) => {
  const usual = { port: String(port), version: "1.2", ca: file("ca.crt"), certificate: "", key: "", needsRsa: false }
  const [command, ...args] = client.command({ ...usual, ...attempt })
  const child = spawn(command, args, { stdio: ["pipe", "pipe", "ignore"] })
  context.onTestFinished(() => void child.kill())
  child.stdin.on("error", () => {}).end(input)
  return child
}

describe.skipIf(opensslMissing !== undefined)("a failed handshake names its cause", () => {
  for (const client of clients) {
    describe.skipIf(client.isMissing)(client.name, () => {
      for (const { attempt, event, listener, name, versions = ["1.2", "1.3"] } of mistakes) {
        for (const version of versions.filter((one) => client.versions.includes(one))) {
          const isForced = client.hasNoMaximum === true && version === "1.2"
          if (isForced && name === "only 1.3") continue
          it(`${name}, TLS ${version}`, async (context) => {
            const { port, refusal } = await start(context, {
              ...listener?.(),
              ...isForced && { tlsVersions: [version] }
            })
            run(context, client, port, { version, ...attempt?.() })
            assert.match(await refusal, /^127\.0\.0\.1 refused: TLS handshake failed: /)
            assert.match(await refusal, event)
          })
        }
      }
    })
  }

  const http = /it sends plain HTTP\. Use https:/
  const plain = [
    ["plain MQTT", "tls", connectPacket, /does not use TLS\. If it sends plain MQTT/],
    ["HTTP", "tls", "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", http],
    ["a plain WebSocket", "wss", upgradeRequest(), onDeno ? /If it sends plain MQTT or HTTP/ : http],
    ["a check of the port", "tls", "", /the client only checks the port/]
  ] as const
  for (const [name, type, bytes, event] of plain) {
    it(`${name} on ${type}`, async (context) => {
      const { port, refusal } = await start(context, { type })
      connect(port, "127.0.0.1").on("error", () => {}).resume().end(bytes)
      assert.match(await refusal, event)
    })
  }

  const tlsClient = (context: TestContext, port: number, servername = "localhost") => {
    const ca = certificates().text("ca.crt")
    const socket = connectTls({ host: "127.0.0.1", port, servername, ca, checkServerIdentity: () => undefined })
    context.onTestFinished(() => void socket.destroy())
    return socket.on("error", () => {}).resume()
  }

  for (const type of ["tcp", "ws"] as const) {
    it(`TLS on ${type}`, async (context) => {
      const { port, refusal } = await start(context, { type })
      tlsClient(context, port)
      assert.match(await refusal, /this listener has no TLS|TLS, which this listener does not support/)
    })
  }

  it("a client that leaves a wss listener after the handshake", async (context) => {
    const { inner, port, refusal } = await start(context, { type: "wss", ...pair("other") })
    const socket = tlsClient(context, port, "a.other.example").once("secureConnect", () => socket.end())
    // The wildcard covers the name, so the name is no suspect. The log keeps the plain reason too.
    const reason = /it does not know the CA or has a wrong clock.*\(closed after the handshake, without any data\)/
    assert.match(await refusal, reason)
    assert.match(inner.lines.join("\n"), reason)
  })

  it("health checks raise no alert, are no failures, and make one event", async (context) => {
    const { inner, port } = await start(context)
    const { counters, log } = inner.broker.services
    const { refused } = inner.broker.recorders.troubles
    for (let count = 1; count <= 3; count++) {
      const socket = tlsClient(context, port).once("secureConnect", () => socket.end())
      await eventually("it is recorded", () => log.history.ofAddress("127.0.0.1")[0]?.times === count)
    }
    assert.deepStrictEqual([counters.tls_handshakes_failed_total, refused.all], [0, []])
  })

  it("a client that has sent data, or that the broker closes, has not failed", async (context) => {
    const { inner, port } = await start(context, { connectTimeoutMillis: 100 })
    tlsClient(context, port).end(connectPacket)
    tlsClient(context, port)
    const { counters } = inner.broker
    while (counters.connections_closed_total < 2) await new Promise((resolve) => setTimeout(resolve, 5))
    assert.strictEqual(counters.tls_handshakes_failed_total, 0)
  })

  it("a server name that is no host name gets into no text", onlyIf(!onDeno), async (context) => {
    const { port, refusal } = await start(context)
    const socket = tlsClient(context, port, `evil"\n<b>`).once("secureConnect", () => socket.end())
    assert.match(await refusal, /uses a host name that is not in it/)
    assert.notInclude(await refusal, "evil")
  })
})

describe.skipIf(mbedTls.isMissing)("mbedTLS and max_record_size", () => {
  // Debian's build has full buffers, so this shows only that it can read such records. tls.long.test.ts checks their size.
  it("gets a large message in small records", onlyIf(!onDeno), async (context) => {
    const { port } = await start(context, { maxRecordSize: 1_024 })
    const subscribe = Buffer.from("8206000100016100", "hex")
    const publish = Buffer.concat([Buffer.from("30f32e000161", "hex"), Buffer.alloc(6_000, "x")])
    const { stdout } = run(context, mbedTls, port, {}, Buffer.concat([connectPacket, subscribe, publish]))
    let received = Buffer.alloc(0)
    for await (const chunk of stdout) if ((received = Buffer.concat([received, chunk])).includes(publish)) return
    assert.fail("the message did not arrive")
  })

  it("cannot read a chain that was cut, and the event says so", onlyIf(runtime === "bun"), async (context) => {
    writeFileSync(file("chain.crt"), certificates().text("server.crt") + certificates().text("ca.crt"))
    const { port, refusal } = await start(context, { certificate: file("chain.crt"), maxRecordSize: 512 })
    run(context, mbedTls, port, {})
    assert.match(await refusal, /For mbedTLS, raise max_record_size/)
  })
})
