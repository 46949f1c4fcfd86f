// The broker's own CAs in a cluster of brokers in this process. product/docs/guides/rotateCa.long.test.ts has the commands.
import { afterEach, assert, it } from "@effect/vitest"
import { Effect } from "effect"
import mqtt from "mqtt"
import { spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { onTestFinished } from "vitest"
import { ClientCertificates } from "../../../src/access/certificates/ClientCertificates.ts"
import { changesForJoin } from "../../../src/app/cluster/changesForJoin.ts"
import { uploadRecord } from "../../../src/access/uploads/Upload.ts"
import type { Ca } from "../../../src/features/certificates/caApi.ts"
import { ownCaChecks } from "../../../src/features/certificates/ownCaChecks.ts"
import type { NodeParts } from "../../../src/manage/server/NodeParts.ts"
import { BrokerCluster, type ClusteredBroker, until } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"

const day = 86_400_000
let cluster: BrokerCluster | undefined
afterEach(() => cluster?.stop().then(() => cluster = undefined))

const newCluster = () =>
  cluster = new BrokerCluster((settings) =>
    fromToml("", {
      "node.name": settings.node.name,
      "node.data_dir": settings.node.dataDir,
      "cluster.listen": settings.cluster.listen,
      "cluster.peers": settings.cluster.peers.map((peer) => peer.replace(".sock", "@t.sock")).join(),
      "cluster.max_backoff": "200ms",
      "http.enabled": "false"
    })(settings)
  )

const post = async (node: ClusteredBroker, route: string, body: object) =>
  (await adminCall(node, "POST", `/api/v1/certificates${route}`, body)).body
const get = async (node: ClusteredBroker, route: string) =>
  (await adminCall(node, "GET", `/api/v1/certificates${route}`)).body
const casOf = async (node: ClusteredBroker, state: string, purpose = "client"): Promise<Array<Ca>> =>
  (await get(node, "/cas")).cas.filter((ca: Ca) => ca.purpose === purpose && ca.state === state)

type Files = Record<"certificate" | "key", string>

const connect = ({ broker }: ClusteredBroker, ca: string, { certificate, key }: Files, clientId = "") => {
  const { port } = broker.addresses.find(({ name }) => name === "tls") ?? {}
  const options = { ca, cert: certificate, key, clientId, reconnectPeriod: 0 }
  return mqtt.connectAsync(`mqtts://127.0.0.1:${port}`, options, false)
}
const isAccepted = (node: ClusteredBroker, ca: string, files: Files) =>
  connect(node, ca, files).then((client) => client.endAsync().then(() => true), () => false)

/** Two nodes whose listeners require the certificates of the own CA. */
const startFleet = async () => {
  const nodes = newCluster()
  const [a, b] = await nodes.start("a@t", "b@t") as [ClusteredBroker, ClusteredBroker]
  const meter = await post(a, "/clients", { name: "meter" })
  const { authority, certificate, key } = await post(a, "", { hosts: ["127.0.0.1"] })
  const tls = { address: "127.0.0.1", port: 0, certificate, key, ca: meter.ca_file, client_certificate: "required" }
  assert.strictEqual((await adminCall(a, "PATCH", "/api/v1/config", { set: { "listeners.tls": tls } })).status, 200)
  return { nodes, a, b, meter, ca: authority as string }
}

const newFolder = () => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-cas-"))
  onTestFinished(() => fs.rmSync(folder, { recursive: true }))
  return folder
}

it("a rotation lists the clients of two tenants that have the same ID on all nodes", async () => {
  const { a, b, ca, meter } = await startFleet()
  const clients = [await connect(a, ca, meter, "meter")]
  for (const tenant of ["acme", "globex"]) {
    await adminCall(b, "POST", "/api/v1/tenants", { name: tenant })
    clients.push(await connect(b, ca, await post(b, "/clients", { name: "meter", tenant }), "meter"))
  }
  await post(a, "/cas/rotate", { purpose: "client" })
  const listed = (await get(a, "/cas/connections")).clients.map(({ client_id, tenant }: never) => [client_id, tenant])
  assert.deepStrictEqual(listed, [["meter", undefined], ["meter", "acme"], ["meter", "globex"]])
  for (const client of clients) client.end(true)
})

it("a rotation for clients waits for connected and sleeping devices, and its end holds on a node that was away", async () => {
  const { a, b, ca, meter, nodes } = await startFleet()
  const sleeper = await post(a, "/clients", { name: "sleeper", key_type: "rsa" })
  assert.include((await post(a, "/cas/distrust", { purpose: "client" })).message, "ca rotate client")
  const old = await connect(b, ca, meter, "meter-1")
  assert.isEmpty((await post(a, "/cas/rotate", { purpose: "client" })).not_enforced)
  assert.include((await post(b, "/cas/rotate", { purpose: "client" })).message, "under way")
  const next = await post(b, "/clients", { name: "meter" })
  const waiting = async () => (await get(a, "/clients?old_ca=true")).certificates.map(({ name }: never) => name).join()
  assert.strictEqual(await waiting(), "meter,sleeper")
  assert.deepInclude((await get(b, "/cas/connections")).clients[0], { client_id: "meter-1", name: "meter" })
  const distrust = (force = false) => post(a, "/cas/distrust", { purpose: "client", force })
  assert.include((await distrust()).message, "1 connected client, 2 certificates without a successor")

  await eventually("the new certificate works", () => isAccepted(b, ca, next))
  await eventually("the meter is done", async () => await waiting() === "sleeper")
  assert.isTrue(await isAccepted(a, ca, sleeper))
  const heal = await nodes.part("a@t", "b@t")
  assert.include((await distrust()).message, "b@t, which does not respond")
  assert.deepStrictEqual((await distrust(true)).not_enforced.map(({ node }: never) => node), ["b@t"])
  await heal()
  await until("the disconnect", () => !old.connected)

  const later = await post(b, "/clients", { name: "later" })
  for (const node of [a, b]) {
    const results = await Promise.all([meter, sleeper, next, later].map((files) => isAccepted(node, ca, files)))
    assert.deepStrictEqual(results, [false, false, true, true])
  }
  const distrusted = await casOf(a, "distrusted")
  assert.deepStrictEqual(distrusted.map(({ has_key, listeners }) => [has_key, listeners]), [[false, []], [false, []]])
  const { uploads } = b.broker.builtIn
  for (const { certificate } of distrusted) assert.notInclude(uploads.find(later.ca_file)?.text, certificate)

  const rows = uploads.all().map(uploadRecord)
  const readRecords = (kind: string, after: string) =>
    Effect.succeed(rows.filter((row) => row.kind === kind && after === ""))
  const { records } = await Effect.runPromise(changesForJoin({ readRecords }))
  const kept = records.filter(({ kind, value }) => kind === "upload" && value !== null).map(({ key }) => key)
  assert.match(
    kept.join(),
    /^emqttd-distrusted-ca-\w+\.pem,emqttd-distrusted-ca-\w+\.pem$/,
    "a join keeps the distrust"
  )
  assert.strictEqual((await adminCall(a, "DELETE", `/api/v1/files/${kept[0]}`)).status, 409)
})

it("listeners keep their CA until the switch, which can be undone until the distrust", async () => {
  const { a, b, ca, meter } = await startFleet()
  const file = a.broker.builtIn.uploads.all().find(({ name }) => name.startsWith("emqttd-authority-"))?.name
  assert.include(
    (await adminCall(b, "DELETE", `/api/v1/files/${file}`)).body.message,
    "renews the certificate of listeners.tls"
  )
  await post(a, "/cas/rotate", { purpose: "server" })
  const next = (await casOf(b, "next", "server"))[0]?.certificate ?? ""
  assert.strictEqual((await get(b, "")).authority, ca + next)
  assert.strictEqual((await post(b, "", { hosts: ["b"] })).authority, ca)
  const allServe = (trusted: string, other: string) =>
    eventually(
      "both nodes show the CA",
      async () =>
        (await Promise.all(
          [a, b].map(async (node) => await isAccepted(node, trusted, meter) && !await isAccepted(node, other, meter))
        ))
          .every(Boolean)
    )
  await allServe(ca, next)
  assert.include((await post(a, "/cas/distrust", { purpose: "server", force: true })).message, "ca switch")

  const early = await connect(b, ca + next, meter, "early")
  await post(a, "/cas/switch", {})
  await allServe(next, ca)
  await post(b, "/cas/switch", { back: true })
  await allServe(ca, next)
  await post(a, "/cas/switch", {})
  await allServe(next, ca)
  assert.include((await post(a, "/cas/distrust", { purpose: "server" })).message, "connected client")
  assert.isTrue(early.connected)
  await early.endAsync()
  await eventually("the distrust", async () => "cas" in await post(a, "/cas/distrust", { purpose: "server" }))
  assert.strictEqual((await get(b, "")).authority, next)
  assert.include((await post(a, "/cas/switch", { back: true })).message, "no switch")

  const { cas } = await post(b, "/cas/rotate", { purpose: "server", leaked: true })
  await allServe(cas.find(({ state }: Ca) => state === "active").certificate, ca + next)
})

it("a leaked CA is refused by a listener of the settings file, even if that cannot load its files again", async () => {
  const [a] = await newCluster().start("a@t") as [ClusteredBroker]
  const meter = await post(a, "/clients", { name: "meter" })
  const made = await post(a, "", { hosts: ["127.0.0.1"] })
  const [folder, { uploads }] = [newFolder(), a.broker.builtIn]
  const files = Object.entries({ ca: meter.ca_file, certificate: made.certificate, key: made.key }).map(
    ([key, name]) => {
      fs.writeFileSync(path.join(folder, key), uploads.find(name)?.text ?? "")
      return `${key} = ${JSON.stringify(path.join(folder, key))}\n`
    }
  )
  const toml = `[listeners.tls]\naddress = "127.0.0.1"\nport = 0\nclient_certificate = "required"\n${files.join("")}`
  const { listeners } = fromToml(toml)(a.broker.currentSettings).settings
  await Effect.runPromise(a.broker.reload({ ...a.broker.currentSettings, listeners }))
  assert.isTrue(await isAccepted(a, made.authority, meter))

  await post(a, "/cas/rotate", { purpose: "client", leaked: true })
  const second = await post(a, "/clients", { name: "meter" })
  await eventually("the new CA is accepted", () => isAccepted(a, made.authority, second))
  assert.isFalse(await isAccepted(a, made.authority, meter))
  fs.rmSync(path.join(folder, "key"))
  await post(a, "/cas/rotate", { purpose: "client", leaked: true })
  assert.isFalse(await isAccepted(a, made.authority, second))
})

it("OpenSSL accepts the exported CRLs, and finds the revoked certificates in them", async () => {
  const [a] = await newCluster().start("a@t") as [ClusteredBroker]
  const folder = newFolder()
  const verify = async ({ certificate }: Files) => {
    const cas = (await casOf(a, "active")).map((ca) => ca.certificate).join("")
    fs.writeFileSync(path.join(folder, "ca"), cas + (await get(a, "/cas/crl")).crl)
    const args = ["verify", "-x509_strict", "-crl_check_all", "-CAfile", path.join(folder, "ca")]
    const { stderr, stdout } = spawnSync("openssl", args, { input: certificate, encoding: "utf8" })
    return stdout + stderr
  }
  for (const key_type of ["ecdsa", "rsa"]) {
    const [lost, kept] = [
      await post(a, "/clients", { name: "a", key_type }),
      await post(a, "/clients", { name: "b", key_type })
    ]
    assert.include(await verify(lost), "OK")
    await post(a, "/clients/revoke", { serial: lost.serial })
    assert.include(await verify(lost), "certificate revoked")
    assert.include(await verify(kept), "OK")
  }
  for (const [query, tag] of [["days=0", "Invalid"], ["ca=none", "NotFound"]]) {
    assert.strictEqual((await get(a, `/cas/crl?${query}`))._tag, tag)
  }
  const serial = `01${"C0".repeat(16)}`
  assert.strictEqual((await post(a, "/clients", { name: "c", serial })).serial, serial)
  assert.include((await post(a, "/clients", { name: "d", serial })).message, "already")
  assert.strictEqual((await post(a, "/clients", { name: "d", serial: "01" }))._tag, "Invalid")
})

it("an expiring certificate raises an alert while it is in use, also after its end", () => {
  let writes = 0
  const records = new ClientCertificates({ putRecord: () => ++writes, deleteRecord: () => 0 })
  const issue = (name: string, issuedDay: number, endDay: number) => {
    const bytes = Buffer.of(1, records.size)
    const [serial, id] = [bytes.toString("hex").toUpperCase(), `ca ${bytes.toString("base64")}`]
    const one = { serial, id, name, key_type: "rsa", issued_at: issuedDay * day, expires_at: endDay * day }
    records.put({ ...one, revoked_at: null })
    return one
  }
  const connections: Array<object> = []
  const alertsOn = (today: number) => {
    const clock = { now: () => today * day, toSystemTime: (at: number) => at }
    const node = {
      builtIn: { clientCertificates: records },
      listeners: { open: [{ connections }] },
      scheduler: { clock }
    }
    const work = ownCaChecks.flatMap((check) => "scan" in check ? check.scan(node as unknown as NodeParts) : [])[0]!
    for (;;) {
      const { done, value } = work.next()
      if (done) return [...value].map(({ subject }) => subject?.split(" ").at(-1)).join()
    }
  }
  const [asleep, gone, replaced, online] = ["asleep", "gone", "replaced", "online"].map((name) => issue(name, 1, 1000))
  issue("unused", 1, 1000)
  for (const one of [gone, online]) records.noteUse(one!, 10 * day)
  for (const one of [asleep, replaced]) records.noteUse(one!, 950 * day)
  connections.push({ socket: { peerCertificate: online } })
  const successor = issue("replaced", 951, 2000)
  const before = writes
  records.noteUse(asleep!, 951 * day)
  assert.strictEqual(alertsOn(960), "")
  assert.strictEqual(writes, before)
  assert.strictEqual(alertsOn(980), "asleep,replaced,online")
  records.noteUse(successor, 981 * day)
  connections.length = 0
  assert.strictEqual(alertsOn(1500), "asleep,online")
  records.noteUse(replaced!, 980 * day)
  assert.strictEqual(alertsOn(982), "asleep,replaced,online", "the device has gone back to its old certificate")
})
