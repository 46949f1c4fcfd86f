// A restore brings back no credential that the replaced store knows as stolen.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { assert, it, onTestFinished } from "vitest"
import { formatPasswordHash } from "../../../src/access/authentication/passwords/PasswordHash.ts"
import type { UserDatabase } from "../../../src/access/users/UserDatabase.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { makeCa, makeCertificate, makeCrl } from "../../../src/broker/listener/certificates/makeCertificate.ts"
import { sign } from "../../access/authentication/tokens.ts"
import { runInProcess } from "../../cli/runInProcess.ts"
import { BrokerCluster, type ClusteredBroker, until } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { fromToml } from "../../support/fromToml.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"

const call = async (node: Pick<InnerBroker, "broker">, method: string, url: string, payload?: unknown) => {
  const { body, status } = await adminCall(node, method, `/api/v1/${url}`, payload)
  assert.isBelow(status, 300, JSON.stringify(body))
  return body
}

const loginGets = async (node: InnerBroker, username: string, password: string) => {
  const client = await node.open(5)
  client.sendConnect({ clientId: "", username, password: Buffer.from(password) })
  return (await client.receive("connack")).reasonCode
}

const installation = (toml = "") => {
  const root = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-revocations-"))
  onTestFinished(() => fs.rmSync(root, { recursive: true }))
  const data = path.join(root, "data")
  const start = async () => {
    fs.mkdirSync(data, { recursive: true })
    const node = await startInnerBroker(fromToml(`listeners.ws.enabled = false\n${toml}`, {
      "node.data_dir": data,
      "http.enabled": "false"
    }))
    onTestFinished(node.stop)
    return node
  }
  const store = async (job: string, dataDir = data, name = "backup") => {
    const { code, stderr, stdout } = await runInProcess(["store", job, path.join(root, name), "--data", dataDir])
    assert.strictEqual(code, 0, stderr)
    return stdout
  }
  return { root, start, store }
}

it("keeps the present secrets of leaked users, keys and accounts, also in a second restore", async () => {
  const { start, store } = installation(`authentication.links = ["users"]`)
  const before = await start()
  await call(before, "POST", "tenants", { name: "acme" })
  for (const name of ["ann", "gone for good", "mistake"]) await call(before, "POST", "users", { name, password: "old" })
  await call(before, "POST", "users", { name: "pump", tenant: "acme", password: "old" })
  await call(before, "POST", "keys", { name: "shop" })
  await call(before, "POST", "accounts", { name: "eva", role: "viewer", password: "the old password" })
  const thief = await before.connect(5, { username: "ann", password: Buffer.from("old") })
  await thief.publish("$delayed/900/door", "open", { qos: 1 })
  await store("backup")
  await call(before, "PUT", "users/ann/password", { password: "new" })
  await call(before, "PUT", "accounts/eva/password", { password: "the new password" })
  const deleted = ["users/gone%20for%20good", "users/mistake", "users/acme%2Fpump", "keys/shop"]
  for (const url of deleted) await call(before, "DELETE", url)
  const leaks = { user: ["ann", "gone for good", "acme/pump"], key: ["shop"], account: ["eva"] }
  for (const [kind, names] of Object.entries(leaks)) {
    for (const name of names) await call(before, "POST", "leaks", { kind, name })
  }
  const eva = before.broker.builtIn.accounts.find("eva")
  await before.end()

  await store("restore")
  assert.match(await store("restore"), /^These stay .*\n  leaked credentials \(5\): .*user ann/)
  const after = await start()
  const logins = [["ann", "old"], ["ann", "new"], ["gone for good", "old"], ["acme/pump", "old"], ["mistake", "old"]]
  const codes = await Promise.all(logins.map(([name = "", password = ""]) => loginGets(after, name, password)))
  assert.deepStrictEqual(codes.map((code) => code === 0), [false, true, false, false, true])
  const { builtIn: { accounts, keys }, counters } = after.broker
  assert.isUndefined(keys.find("shop"))
  assert.deepEqual(accounts.find("eva"), eva)
  await until("the thief's delayed message is dropped", () => counters.delayed_dropped_total === 1)
})

it("restores a user whose leak is older than the backup", async () => {
  const { start, store } = installation(`authentication.links = ["users"]`)
  const before = await start()
  await call(before, "POST", "users", { name: "ann", password: "new" })
  await call(before, "POST", "leaks", { kind: "user", name: "ann" })
  await store("backup")
  await call(before, "DELETE", "users/ann")
  await before.end()
  await store("restore")
  assert.strictEqual(await loginGets(await start(), "ann", "new"), 0)
})

it("keeps revoked certificates and the successor of a leaked CA", async () => {
  const { start, store } = installation()
  const before = await start()
  for (const name of ["meter", "pump"]) await call(before, "POST", "certificates/clients", { name })
  await store("backup")
  await call(before, "POST", "certificates/clients/revoke", { name: "meter" })
  await call(before, "POST", "certificates/cas/rotate", { purpose: "client" })
  await call(before, "POST", "certificates/cas/rotate", { purpose: "client", leaked: true })
  const stateOf = ({ broker: { builtIn: { clientCertificates, uploads } } }: InnerBroker) => ({
    certificates: [...clientCertificates.values()].map((
      one
    ) => [one.name, one.revoked_at, clientCertificates.isRevoked(one)])
      .sort(),
    uploads: uploads.all().map(({ name }) => name).sort()
  })
  const expected = stateOf(before)
  await before.end()
  assert.match(await store("restore"), /revoked certificates \(1\): meter\n  distrusted CAs /)
  assert.deepStrictEqual(stateOf(await start()), expected)
})

it("keeps the present key of a leaked issuer, and restores the other settings", async () => {
  const { start, store } = installation()
  const [stolen, fresh] = ["stolen", "fresh"].map((word) => word.padEnd(32, "!")) as [string, string]
  const before = await start()
  const set = { "authentication.links": ["jwt"], "auth_jwt.secret": stolen, "limits.message_rate": 7 }
  await call(before, "PATCH", "config", { set })
  await store("backup")
  await call(before, "PATCH", "config", { set: { "auth_jwt.secret": fresh, "limits.message_rate": 8 } })
  await call(before, "POST", "leaks", { kind: "issuer", name: "none" })
  await before.end()
  assert.notInclude(await store("restore"), fresh)
  const after = await start()
  const admits = async (secret: string) => {
    const token = await sign({ algorithm: "HS256", privateKey: Buffer.from(secret) }, { sub: "bob", exp: 2 ** 32 })
    return await loginGets(after, "bob", token) === 0
  }
  assert.deepStrictEqual([await admits(stolen), await admits(fresh)], [false, true])
  assert.strictEqual(after.broker.nodeSettings.inForce.revision.values.get("limits.message_rate"), 7)
})

it("keeps the later of two CRLs", async () => {
  const { start, store } = installation()
  const before = await start()
  const now = Date.now()
  const ca = makeCa(now)
  const server = makeCertificate(ca, ["localhost"], now)
  const upload = async (content: string) => (await call(before, "POST", "files", { name: "file.pem", content })).name
  const listOf = (age: number) => upload(makeCrl(ca, [], now - age, now + 86_400_000))
  const [certificate, key] = [await upload(server.certificate), await upload(server.key)]
  const tls = { type: "tls", address: "127.0.0.1", port: 0, certificate, key, client_certificate: "required" }
  const set = { "listeners.tls": { ...tls, ca: await upload(ca.certificate), crl: await listOf(60_000) } }
  await call(before, "PATCH", "config", { set })
  await store("backup")
  const later = await listOf(30_000)
  await call(before, "PATCH", "config", { set: { "listeners.tls.crl": later } })
  await before.end()
  await store("restore")
  const { inForce, errors } = (await start()).broker.nodeSettings
  assert.deepStrictEqual([inForce.revision.values.get("listeners.tls.crl"), errors], [later, []])
})

it("a member that has only its backup gets the revocations from the others", async () => {
  const { store } = installation()
  const cluster = new BrokerCluster((settings) => ({ ...settings, admin: defaultSettings.admin }))
  onTestFinished(() => cluster.stop())
  const [a, b] = await cluster.start("a", "b") as [ClusteredBroker, ClusteredBroker]
  for (const name of ["ann", "bob"]) await call(a, "POST", "users", { name, password: "old" })
  await until("b has the users", () => b.broker.builtIn.users.size === 2)
  await call(b, "POST", "users", { name: "eva", password: "old" })
  for (const { folder, name } of [a, b]) await store("backup", folder, name)
  await call(a, "PUT", "users/ann/password", { password: "new" })
  await call(a, "DELETE", "users/bob")
  for (const name of ["ann", "bob"]) await call(a, "POST", "leaks", { kind: "user", name })
  const hashOfAnn = (users: UserDatabase) =>
    formatPasswordHash(users.find("ann")?.passwordHash ?? assert.fail("no ann"))
  const hash = hashOfAnn(a.broker.builtIn.users)
  for (const node of [a, b]) await node.end()
  for (const ending of ["", "-wal", "-shm"]) fs.rmSync(path.join(b.folder, `store.sqlite${ending}`), { force: true })
  await store("restore", a.folder, "a")
  assert.include(await store("restore", b.folder, "b"), "cannot be compared")
  for (const { broker: { builtIn: { leaks, users } } } of await cluster.start("a", "b")) {
    await until("it has the revocations", () => leaks.size === 2 && users.find("bob") === undefined)
    await until("and the new password", () => hashOfAnn(users) === hash)
  }
})
