// Uploaded certificates and keys: who can read them, and how they reach other nodes.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { Result } from "effect"
import { generateKeyPairSync, X509Certificate } from "node:crypto"
import * as fs from "node:fs"
import { join } from "node:path"
import { connect } from "node:tls"
import { readUpload } from "../../src/access/uploads/Upload.ts"
import { maxUploads } from "../../src/access/uploads/Uploads.ts"
import { adminCall } from "../support/adminCall.ts"
import { certificates, opensslMissing } from "../support/certificates.ts"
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

const pem = (name: string) => certificates().text(name)
const dataDirOf = ({ broker }: InnerBroker) => broker.currentSettings.node.dataDir

const upload = async (inner: InnerBroker, name: string, content = pem(name)): Promise<string> =>
  (await adminCall(inner, "POST", "/api/v1/files", { name, content })).body.name

const tlsListener = (certificate: string, key: string) => ({
  set: { "listeners.tls": { address: "127.0.0.1", port: 0, certificate, key } }
})

const isTrusted = ({ broker }: InnerBroker) =>
  new Promise<boolean>((resolve) => {
    const port = broker.addresses.find(({ name }) => name === "tls")?.port ?? 0
    const socket = connect({ host: "127.0.0.1", port, servername: "localhost", ca: pem("ca.crt") })
    socket.on("error", () => resolve(false)).on("secureConnect", () => resolve(socket.destroy().authorized))
  })

describe.skipIf(opensslMissing)("an upload", () => {
  const nameOf = (content: string | Uint8Array, name = "ca.crt") =>
    Result.merge(Result.map(readUpload(name, Buffer.from(content)), (read) => read.name))

  it("that is full of blanks does not hold up the broker", () => {
    const padded = pem("ca.crt").replace("\n", `\n${" ".repeat(60_000)}A${" ".repeat(60_000)}A`)
    const before = process.cpuUsage()
    assert.match(nameOf(padded), /not a valid certificate/)
    // A search that begins again at each blank takes several seconds of CPU.
    assert.isBelow(process.cpuUsage(before).user, 1_000_000)
  })

  it("cannot be deleted while a stored key names it, even if this node ignores that key", async () => {
    const inner = await start({ "admin.stored_settings": "ignore" })
    const name = await upload(inner, "ca.crt")
    await adminCall(inner, "PATCH", "/api/v1/config", { set: { "auth_http.ca": name } })
    assert.match((await adminCall(inner, "DELETE", `/api/v1/files/${name}`)).body?.message, /in use: auth_http\.ca/)
  })

  it("with a key has the key id of its certificate, and of no other", async () => {
    const inner = await start()
    const listed = async (name: string) =>
      (await adminCall(inner, "POST", "/api/v1/files", { name, content: pem(name) })).body
    const { key_id } = await listed("server.key")
    assert.isString(key_id)
    assert.strictEqual((await listed("server.crt")).certificate.key_id, key_id)
    assert.notStrictEqual((await listed("ca.crt")).certificate.key_id, key_id)
  })

  it("has the same name in each encoding", () => {
    const text = pem("ca.crt")
    const forms = [
      `# Zertifikat f\xfcr alle\n${text}`.replaceAll("\n", "\r\n"),
      Buffer.from(`\ufeff${text}`, "utf16le"),
      text.replaceAll("\n", "\n  "),
      new X509Certificate(text).raw
    ]
    assert.match(nameOf(text), /^ca-[0-9a-f]{12}\.pem$/)
    for (const form of forms) assert.strictEqual(nameOf(form), nameOf(text))
    assert.match(nameOf(text, "../../My Ü.crt"), /^My-[0-9a-f]{12}\.pem$/)
    assert.match(nameOf(text, ""), /^upload-/)
  })

  it("is refused with the cause", () => {
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" })
    const locked = privateKey.export({ type: "pkcs8", format: "pem", cipher: "aes-128-cbc", passphrase: "secret" })
    assert.include(nameOf(locked), "passphrase")
    assert.include(nameOf(""), "no certificate, key")
    assert.include(nameOf(pem("ca.crt") + pem("server.crt").slice(0, 200)), "cut or damaged")
    assert.include(nameOf(pem("ca.crt").replace(/\n.{64}/, "")), "block 1 is not a valid certificate")
    assert.include(nameOf(pem("ca.crt").repeat(1_000)), "larger than 128 KiB")
  })

  it("with a key can be used, but not read", async () => {
    const inner = await start()
    const [certificate, key] = [await upload(inner, "server.crt"), await upload(inner, "server.key")]
    const both = await upload(inner, "both", pem("server.crt") + pem("server.key"))
    const changed = await adminCall(inner, "PATCH", "/api/v1/config", tlsListener(certificate, key))
    assert.isTrue(await isTrusted(inner), JSON.stringify(changed.body))
    assert.strictEqual(fs.statSync(join(dataDirOf(inner), "files", key)).mode & 0o777, 0o600)

    const read = (name: string) => adminCall(inner, "GET", `/api/v1/files/${name}`)
    assert.strictEqual((await read(certificate)).body.content, pem("server.crt"))
    const asRules = { set: { "authorization.sources": [{ type: "acl_config", path: key }] } }
    const refused = [await read(key), await read(both), await adminCall(inner, "PATCH", "/api/v1/config", asRules)]
    assert.deepStrictEqual(refused.map(({ status }) => status), [409, 409, 400])
    const { body: { files } } = await adminCall(inner, "GET", "/api/v1/files")
    assert.deepInclude(files.find(({ name }: { name: string }) => name === key), {
      contains: ["private_key"],
      used_by: ["listeners.tls.key"]
    })
    assert.notInclude(JSON.stringify([refused, files, inner.lines]), pem("server.key").split("\n")[1])
  })

  it("can be deleted when no setting uses it", async () => {
    const inner = await start()
    const [certificate, key] = [await upload(inner, "server.crt"), await upload(inner, "server.key")]
    await adminCall(inner, "PATCH", "/api/v1/config", tlsListener(certificate, key))
    const remove = async () => (await adminCall(inner, "DELETE", `/api/v1/files/${key}`)).status
    assert.strictEqual(await remove(), 409)
    await adminCall(inner, "PATCH", "/api/v1/config", { unset: ["listeners.tls"] })
    assert.deepStrictEqual([await remove(), await remove()], [204, 404])
    assert.deepStrictEqual(fs.readdirSync(join(dataDirOf(inner), "files")), [certificate])
    const { body } = await adminCall(inner, "PATCH", "/api/v1/config", tlsListener(certificate, key))
    assert.deepStrictEqual(body.faults, [{ key: "listeners.tls.key", message: `this node has no upload ${key}` }])
  })

  it("reaches a node that was away, and comes back from the store", async () => {
    const address = `127.0.0.1:${await freePort()}`
    const first = await start({ "node.name": "a@test", "cluster.listen": address, "cluster.secret": "s".repeat(32) })
    const joining = {
      "node.name": "b@test",
      "cluster.listen": "127.0.0.1:0",
      "cluster.peers": address,
      "cluster.secret": "s".repeat(32)
    }
    const away = await start(joining)
    await away.end()
    const [certificate, key] = [await upload(first, "server.crt"), await upload(first, "server.key")]
    await adminCall(first, "PATCH", "/api/v1/config", tlsListener(certificate, key))
    const again = { ...joining, "node.data_dir": dataDirOf(away) }
    const back = await start(again)
    await eventually("it has the listener", () => back.broker.addresses.some(({ name }) => name === "tls"))
    assert.isTrue(await isTrusted(back))

    for (const inner of [back, first]) await inner.end()
    fs.rmSync(join(dataDirOf(away), "files"), { recursive: true })
    assert.isTrue(await isTrusted(await start(again)))
  })

  it("is refused above the limit", async () => {
    const inner = await start()
    const { uploads } = inner.broker.builtIn
    const { name, text } = Result.getOrThrow(readUpload("ca", Buffer.from(pem("ca.crt"))))
    for (let number = 0; number < maxUploads; number++) uploads.put({ name: `${number}${name}`, text })
    const { body, status } = await adminCall(inner, "POST", "/api/v1/files", { name, content: text })
    assert.deepStrictEqual([status, body.message.split(".")[0]], [409, "there are 500 uploads already"])
  })

  it("needs an administrator", async () => {
    const inner = await startHttpBroker(fromToml(`authentication.links = ["users"]`))
    running.push(inner)
    const body = JSON.stringify({ name: "ca", content: pem("ca.crt") })
    for (const [role, credentials] of Object.entries(inner.as)) {
      const headers = { ...credentials, "content-type": "application/json" }
      const response = await fetch(`${inner.url}/api/v1/files`, { method: "POST", headers, body })
      await response.arrayBuffer()
      assert.strictEqual(response.status, role === "administrator" ? 200 : 403, role)
    }
  })
})
