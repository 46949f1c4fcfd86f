// Uploads of CRLs: large ones, and one after the other. Uploads with a passphrase.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { execFileSync } from "node:child_process"
import * as fs from "node:fs"
import { join } from "node:path"
import { adminCall } from "../support/adminCall.ts"
import { Certificates, certificates, opensslMissing } from "../support/certificates.ts"
import { eventually } from "../support/eventually.ts"
import { freePort } from "../support/freePort.ts"
import { fromToml } from "../support/fromToml.ts"
import { startHttpBroker } from "../support/httpBroker.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"

const running: Array<InnerBroker> = []
afterEach(async () => {
  for (const inner of running.splice(0).toReversed()) await inner.stop()
})

const start = async (flags: Readonly<Record<string, string>> = {}) => {
  const inner = await startInnerBroker(fromToml("", { "http.enabled": "false", ...flags }))
  running.push(inner)
  return inner
}

const openssl = (command: string, { folder } = certificates()) =>
  execFileSync("openssl", command.split(" "), { cwd: folder, maxBuffer: 2 ** 24, stdio: ["ignore", "pipe", "pipe"] })

/** Each entry has a serial number of 20 bytes and a reason. */
const crl = (entries: number, day = 1, ca = certificates()): Buffer => {
  const line = (at: number) =>
    `R\t400101000000Z\t200101000000Z,keyCompromise\t11${String(at).padStart(38, "0")}\tunknown\t/CN=${at}\n`
  fs.writeFileSync(ca.file("large.txt"), Array.from({ length: entries }, (_, at) => line(at)).join(""))
  const section = "database = large.txt\ndefault_md = sha256\ncrl_extensions = more"
  fs.writeFileSync(ca.file("large.cnf"), `[one]\n${section}\n[more]\nauthorityKeyIdentifier = keyid\n`)
  const dates = `-crl_lastupdate 2020010${day}000000Z -crldays 30`
  return openssl(`ca -config large.cnf -name one -keyfile ca.key -cert ca.crt -gencrl ${dates}`, ca)
}

const payload = (bytes: Buffer) => ({ name: "list.crl", content: bytes.toString("base64"), encoding: "base64" })
const upload = async (inner: InnerBroker, bytes: Buffer, more = {}) =>
  (await adminCall(inner, "POST", "/api/v1/files", { ...payload(bytes), ...more })).body
const namesOn = ({ broker }: InnerBroker) => broker.builtIn.uploads.all().map(({ name }) => name).sort()

describe.skipIf(opensslMissing)("an uploaded CRL", () => {
  it("with 100,000 entries passes http.max_body and cluster.max_frame, and comes back from the store", async () => {
    const [address, secret] = [`127.0.0.1:${await freePort()}`, "s".repeat(32)]
    const cluster = { "cluster.secret": secret, "cluster.max_frame": "512KiB", "cluster.listen": address }
    const first = await startHttpBroker(fromToml("http.port = 0", { ...cluster, "node.name": "a@test" }))
    running.push(first)
    const joining = { ...cluster, "node.name": "b@test", "cluster.listen": "127.0.0.1:0", "cluster.peers": address }
    const second = await start(joining)
    await eventually("a member", () => first.broker.clusteredNode?.membership.status("b@test") === "alive")
    const list = crl(100_000)
    const headers = { ...first.as.administrator, "content-type": "application/json" }
    const post = (path: string, body: string) => fetch(`${first.url}/api/v1/${path}`, { method: "POST", headers, body })
    const { name } = await (await post("files", JSON.stringify(payload(list)))).json()
    await eventually("the copy", () => namesOn(second).includes(name))
    assert.strictEqual((await post("users?x=/api/v1/files", " ".repeat(2 ** 20 + 1))).status, 413)

    const { dataDir } = second.broker.currentSettings.node
    for (const inner of [first, second]) await inner.end()
    fs.rmSync(join(dataDir, "files"), { recursive: true })
    await start({ ...joining, "node.data_dir": dataDir })
    assert.isTrue(fs.readFileSync(join(dataDir, "files", name)).equals(list))
  })

  it("is refused when large ones have 48 MiB, but a certificate is not", async () => {
    const inner = await start()
    const text = "-----BEGIN CERTIFICATE-----".padEnd(4 * 2 ** 20)
    for (let at = 0; at < 12; at++) inner.broker.builtIn.uploads.put({ name: `${at}-000000000000.pem`, text })
    assert.include((await upload(inner, crl(3_000))).message, "48 MiB together")
    assert.isString((await upload(inner, Buffer.from(certificates().text("ca.crt")))).name)
  })

  it("deletes its earlier editions, unless a setting uses them", async () => {
    const inner = await start()
    const namesake = (await upload(inner, crl(1, 1, new Certificates()))).name
    const used = (await upload(inner, crl(1, 1))).name
    await adminCall(inner, "PATCH", "/api/v1/config", { set: { "auth_http.ca": used } })
    await upload(inner, crl(2, 2))
    const latest = (await upload(inner, crl(3, 4))).name
    const late = (await upload(inner, crl(3, 3))).name
    assert.deepStrictEqual(namesOn(inner), [namesake, used, latest, late].sort())
  })
})

it.skipIf(opensslMissing)("an upload in PKCS #12 needs its passphrase, which is kept nowhere", async () => {
  const inner = await start()
  const bytes = openssl("pkcs12 -export -in server.crt -inkey server.key -passout pass:open-sesame")
  assert.strictEqual((await upload(inner, bytes)).code, "needs_passphrase")
  const { contains, name } = await upload(inner, bytes, { passphrase: "open-sesame" })
  assert.deepStrictEqual(contains, ["certificate", "private_key"])
  const set = { "listeners.tls": { address: "127.0.0.1", port: 0, certificate: name, key: name } }
  assert.strictEqual((await adminCall(inner, "PATCH", "/api/v1/config", { set })).status, 200)
  assert.notInclude(inner.lines.join(), "open-sesame")
})
