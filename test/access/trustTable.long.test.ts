// Crosses each kind of certificate with expiry, replacement, removal and revocation, for new, resumed and connected
// clients. Each row has its own listener in one real broker, so all rows wait for the same expiry and the same poll.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Struct } from "effect"
import * as fs from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import type { ConnectionOptions } from "node:tls"
import { workerDirectory } from "../../src/config/workerSettings.ts"
import { makeClientCertificate } from "../../src/broker/listener/certificates/makeCertificate.ts"
import { pemBlocks, privateKeyIn } from "../../src/base/platform/pem.ts"
import { EmqttdProcess } from "../cli/EmqttdProcess.ts"
import { socketCall } from "../support/adminCall.ts"
import { eventually } from "../support/eventually.ts"
import { freePort } from "../support/freePort.ts"
import { certify, crlOf, day } from "../support/TestPki.ts"
import { TlsClient } from "../support/TlsClient.ts"

interface Pair {
  readonly cert: string
  readonly key: string
}

/** The files of a listener, and the certificate of its client. A file that becomes null is deleted. */
interface SetUp {
  readonly certificate: string | null
  readonly key: string
  readonly ca: string | null
  readonly crl: string | null
  readonly client: Pair
}

interface Given {
  /** The time at which the certificates of the rows about expiry end. */
  readonly until: number
  readonly ownCa: { readonly certificate: string; readonly key: string }
  readonly issue: (name: string) => Promise<Pair>
  readonly revoke: (name: string) => Promise<unknown>
}

interface Story {
  readonly before?: Partial<SetUp>
  /** A new `client` is for new clients only. */
  readonly after?: Partial<SetUp>
  readonly act?: () => Promise<unknown>
}

/** "client refuses": only a new client checks the broker's certificate. A text is the reason of a disconnection. */
type Outcome = "accepted" | "client refuses" | "refused, but stays" | { readonly reason: string }

const serverCa = certify("server CA")
const server = certify("server", { by: serverCa })
const [root, otherRoot] = [certify("root"), certify("other root")]
const intermediate = certify("issuing", { by: root, isCa: true })
const pump = certify("pump", { by: intermediate })
const sending = (client: Pair, ca: Pair): Pair => ({ cert: client.cert + ca.cert, key: client.key })
const serving = ({ cert, key }: Pair) => ({ certificate: cert, key })
const rootUntil = (until?: number) => certify(root.name, { keys: root.keys, until })
const intermediateUntil = (until?: number) =>
  certify(intermediate.name, { by: root, isCa: true, keys: intermediate.keys, until })

/** Only the client has the intermediate, and only the intermediate has a CRL. */
const usual: SetUp = {
  ...serving(server),
  ca: root.cert,
  crl: crlOf(intermediate),
  client: sending(pump, intermediate)
}

const untrusted = { reason: "the listener does not trust the CA of the client certificate" }
const revoked = { reason: "the client certificate was revoked" }
const expired = { reason: "the client certificate has expired" }

const rows: ReadonlyArray<readonly [string, Outcome, (given: Given) => Story | Promise<Story>]> = [
  ["the server's certificate expires", "client refuses", ({ until }) => ({
    before: serving(certify("server", { by: serverCa, until }))
  })],
  ["the server's certificate is replaced", "accepted", () => ({ after: serving(certify("next", { by: serverCa })) })],
  ["the server's certificate is removed", "accepted", () => ({ after: { certificate: null } })],
  ["the server's certificate is revoked", "accepted", () => ({
    after: { crl: crlOf(intermediate) + crlOf(serverCa, [server]) }
  })],

  ["the intermediate expires", { reason: 'the CA "issuing" has expired' }, ({ until }) => ({
    before: { client: sending(pump, intermediateUntil(until)) }
  })],
  ["the intermediate is replaced by a renewed one before its end", "accepted", ({ until }) => ({
    before: { ca: root.cert + intermediateUntil(until).cert, client: pump },
    after: { ca: root.cert + intermediateUntil().cert }
  })],
  ["the intermediate is removed", untrusted, () => ({
    before: { ca: root.cert + intermediate.cert, client: pump },
    after: { ca: root.cert }
  })],
  ["the intermediate is revoked", { reason: 'the CA "issuing" was revoked' }, () => ({
    after: { crl: crlOf(intermediate) + crlOf(root, [intermediate]) }
  })],

  ["the client CA expires", { reason: 'the CA "root" has expired' }, ({ until }) => ({
    before: { ca: rootUntil(until).cert }
  })],
  ["the client CA is replaced by a renewed one before its end", "accepted", ({ until }) => ({
    before: { ca: rootUntil(until).cert },
    after: { ca: rootUntil().cert }
  })],
  ["the client CA is replaced by one with its name and another key", untrusted, () => ({
    after: { ca: certify(root.name).cert }
  })],
  ["the client CA is removed", untrusted, () => ({
    before: { ca: otherRoot.cert + root.cert },
    after: { ca: otherRoot.cert }
  })],
  ["the file of the client CA is removed", "accepted", () => ({ after: { ca: null } })],
  ["the client CA is revoked by its root", { reason: 'the CA "issuing" was revoked' }, () => ({
    before: { ca: intermediate.cert + root.cert, client: pump },
    after: { crl: crlOf(intermediate) + crlOf(root, [intermediate]) }
  })],

  ["an issued certificate expires", expired, ({ ownCa, until }) => {
    const now = Date.now()
    const cert = makeClientCertificate(ownCa, { name: "short", key: pump.key, now, days: (until - now) / day })
    return { before: { ca: root.cert + ownCa.certificate, client: { cert, key: pump.key } } }
  }],
  ["an issued certificate is replaced", "accepted", async ({ issue, ownCa }) => ({
    before: { ca: root.cert + ownCa.certificate, client: await issue("renewed") },
    after: { client: await issue("renewed") }
  })],
  ["the CA of an issued certificate is removed", untrusted, async ({ issue, ownCa }) => ({
    before: { ca: root.cert + ownCa.certificate, client: await issue("orphan") },
    after: { ca: root.cert }
  })],
  ["an issued certificate is revoked", revoked, async ({ issue, ownCa, revoke }) => ({
    before: { ca: root.cert + ownCa.certificate, client: await issue("lost") },
    act: () => revoke("lost")
  })],

  ["a foreign certificate expires", expired, ({ until }) => ({
    before: { client: sending(certify("pump", { by: intermediate, until }), intermediate) }
  })],
  ["a foreign certificate is replaced", "accepted", () => ({
    after: { client: sending(certify("pump", { by: intermediate }), intermediate) }
  })],
  ["a foreign certificate, self-signed and in ca, is removed", untrusted, () => {
    const pinned = certify("pinned", { isCa: false })
    return { before: { ca: root.cert + pinned.cert, crl: crlOf(pinned), client: pinned }, after: { ca: root.cert } }
  }],
  ["a foreign certificate is revoked", revoked, () => ({ after: { crl: crlOf(intermediate, [pump]) } })],

  ["the CRL expires", "refused, but stays", ({ until }) => ({ before: { crl: crlOf(intermediate, [], { until }) } })],
  ["the CRL is replaced before its end", "accepted", ({ until }) => ({
    before: { crl: crlOf(intermediate, [], { until }) },
    after: { crl: crlOf(intermediate, [], { others: 3 }) }
  })],
  ["the CRL is removed from its file", "refused, but stays", () => ({ after: { crl: crlOf(root) } })],
  ["the file of the CRL is removed", "accepted", () => ({ after: { crl: null } })],
  ["the CRL is replaced by a forged one that revokes the client", "refused, but stays", () => ({
    after: { crl: crlOf(certify(intermediate.name), [pump]) }
  })]
]

const versions = ["TLSv1.2", "TLSv1.3"] as const

// Deno cannot resume a session as a client. To try a broker on Deno, name a wrapper in EMQTTD_BINARY.
describe.each([1, 2])("trust with %i worker(s)", (workers) => {
  const cwd = fs.mkdtempSync(join(tmpdir(), "emqttd-trust-"))
  const opened: Array<TlsClient> = []
  let broker: EmqttdProcess
  let firstPort = 0

  const post = async (path: string, body: object) => {
    const response = await socketCall(join(cwd, "data"), "POST", `/api/v1${path}`, body)
    assert.isBelow(response.status, 300, JSON.stringify(response.body))
    return response.body
  }
  /** A socket speaks only for its own worker. */
  const askAll = (method: string, path: string) =>
    Promise.all(
      Array.from({ length: workers }, (_, at) => socketCall(workerDirectory(join(cwd, "data"), at + 1), method, path))
    )
  const reload = async () => {
    for (const { status } of await askAll("POST", "/api/v1/reload")) assert.strictEqual(status, 200)
  }
  const issue = async (name: string): Promise<Pair> => {
    const { certificate, key } = await post("/certificates/clients", { name })
    return { cert: certificate, key }
  }
  const write = (row: number, setUp: Partial<SetUp>) => {
    for (const [name, text] of Object.entries(Struct.omit(setUp, ["client"]))) {
      const file = join(cwd, `${row}.${name}`)
      if (text === null) fs.rmSync(file)
      else {
        fs.writeFileSync(`${file}.new`, text)
        fs.renameSync(`${file}.new`, file)
      }
    }
  }
  const open = async (row: number, client: Pair, options: ConnectionOptions = {}) => {
    const { cert, key } = client
    const one = await TlsClient.open({ port: firstPort + row, ca: serverCa.cert, cert, key, ...options })
    opened.push(one)
    return one
  }
  /** Only the worker that has issued a ticket can read it. */
  const resume = async (row: number, client: Pair, options: ConnectionOptions) => {
    for (let attempt = 0; attempt < 64; attempt++) {
      const one = await open(row, client, options)
      if (one.isResumed) return one
      one.close()
    }
    return assert.fail("the session was never resumed")
  }

  /** Connects with each version of TLS, and proves that both sessions can be resumed. */
  const prepare = async (row: number, story: Story) => {
    const { client } = { ...usual, ...story.before }
    const connected = []
    for (const maxVersion of versions) {
      const first = await open(row, client, { maxVersion })
      assert.isTrue(await first.isAccepted(), rows[row]?.[0])
      await eventually("a ticket", () => first.session !== undefined)
      const ticket = { maxVersion, session: first.session }
      const resumed = await resume(row, client, ticket)
      assert.isTrue(await resumed.isAccepted(), rows[row]?.[0])
      connected.push({ ticket, clients: [first, resumed] })
    }
    return { story, client, connected, beforeConnect: await open(row, client) }
  }
  let prepared: ReadonlyArray<Awaited<ReturnType<typeof prepare>>> = []

  /** Returns false if the machine was too slow to finish before `until`. */
  const setUpAndChange = async (given: Given): Promise<boolean> => {
    const stories = await Promise.all(rows.map(([, , story]) => story(given)))
    stories.forEach(({ before }, row) => write(row, { ...usual, ...before }))
    const isInTime = () => Date.now() < given.until
    try {
      await reload()
      prepared = await Promise.all(stories.map((story, row) => prepare(row, story)))
      // A renewal has to be in force before the end, which a poll of the files cannot promise.
      const isRenewal = (row: number) => rows[row]?.[0].includes("before its end")
      stories.forEach(({ after = {} }, row) => isRenewal(row) && write(row, after))
      await reload()
    } catch (error) {
      if (isInTime()) throw error
    }
    return isInTime()
  }

  beforeAll(async () => {
    firstPort = await freePort(rows.length)
    const listeners = rows.map((_, row) => {
      write(row, usual)
      const files = ["certificate", "key", "ca", "crl"].map((name) => `${name} = "${row}.${name}"`).join("\n")
      return `[listeners.row${row}]\ntype = "tls"\naddress = "127.0.0.1"\nport = ${firstPort + row}\n${files}
        client_certificate = "required"\nauthentication = ["certificate"]\nconnect_timeout = "10m"`
    })
    const general = [`node.data_dir = "data"`, `node.workers = ${workers}`, "listeners.tcp.enabled = false"]
    fs.writeFileSync(join(cwd, "emqttd.toml"), [...general, ...listeners].join("\n"))
    broker = new EmqttdProcess([], { cwd })
    await broker.told(workers === 1 ? /is ready/ : /all workers are ready/)

    await issue("first")
    const folder = join(cwd, "data", "files")
    const texts = fs.readdirSync(folder).filter((name) => name.startsWith("emqttd-client-authority"))
      .map((name) => fs.readFileSync(join(folder, name), "utf8"))
    const [text = ""] = texts.toSorted((one, other) => one.length - other.length)
    const ownCa = { certificate: `${pemBlocks(text, "CERTIFICATE")[0]}\n`, key: privateKeyIn(text) ?? "" }
    const revoke = (name: string) => post("/certificates/clients/revoke", { name })
    let until = 0
    for (let lifetime = 4_000;; lifetime *= 2) {
      until = Math.ceil((Date.now() + lifetime) / 1_000) * 1_000
      if (await setUpAndChange({ until, ownCa, issue, revoke })) break
      for (const one of opened.splice(0)) one.close()
    }
    for (const [row, { story }] of prepared.entries()) {
      if (!rows[row]?.[0].includes("before its end")) write(row, story.after ?? {})
      await story.act?.()
    }
    // TLS libraries count whole seconds.
    await eventually("the expiry", () => Date.now() > until + 1_000)
  }, 600_000)

  afterAll(async () => {
    for (const one of opened) one.close()
    broker.signal("SIGTERM")
    await broker.ended
    fs.rmSync(cwd, { recursive: true })
  })

  const table = rows.map(([name, outcome], row) => ({ name, outcome, row }))
  const connectedOf = (row: number) => prepared[row]?.connected.flatMap(({ clients }) => clients) ?? []

  describe("without a reload, clients are disconnected when", () => {
    for (const { name, outcome, row } of table) {
      if (typeof outcome === "string") continue
      it(name, async () => {
        for (const { clientId, mqtt } of connectedOf(row)) {
          await eventually("the disconnection", async () => {
            const responses = await askAll("GET", `/api/v1/clients/${clientId}/events`)
            const reasons = responses.flatMap(({ body }) => body.events ?? []).map(({ reason }) => reason)
            return reasons.includes(`not allowed any more: ${outcome.reason}`)
          })
          await mqtt?.receive("disconnect", { reasonCode: 0x87 })
        }
      })
    }
  })

  describe("new, resumed and remaining clients when", () => {
    // After it, each worker has read all files and checked all clients.
    beforeAll(reload, 240_000)

    it.each(table)("$name", async ({ outcome, row }) => {
      const { beforeConnect, client, connected, story } = prepared[row] ?? assert.fail()
      const isTrusted = outcome === "accepted" || outcome === "client refuses"
      assert.strictEqual(await beforeConnect.isAccepted(), isTrusted, "a CONNECT after an earlier handshake")
      // New files end the tickets on Bun. Their clients then make a full handshake.
      const keepsTickets = Object.values({ ...story.after, client: null }).every((text) => text === null)
      for (const { ticket } of connected) {
        const { maxVersion } = ticket
        const fresh = await open(row, story.after?.client ?? client, { maxVersion })
        assert.strictEqual(await fresh.isAccepted(), outcome === "accepted", `a new client with ${maxVersion}`)
        const again = await (keepsTickets ? resume : open)(row, client, ticket)
        assert.strictEqual(await again.isAccepted(), isTrusted, `a client with a ticket of ${maxVersion}`)
      }
      for (const { mqtt } of typeof outcome === "string" ? connectedOf(row) : []) await mqtt?.ping()
    })
  })
})
