// Client certificates in a cluster of brokers in this process. features/certificates/cli/clientCertificates.long.test.ts has the commands.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import mqtt from "mqtt"
import { ClientCertificates, maxClientCertificates } from "../../../src/access/certificates/ClientCertificates.ts"
import { changesForJoin } from "../../../src/app/cluster/changesForJoin.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { type RecordRow, storeFailure } from "../../../src/store/Engine.ts"
import { openMemory } from "../../../src/store/MemoryEngine.ts"
import { BrokerCluster, type ClusteredBroker, until } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { engineWith } from "../../support/engineWith.ts"
import { fromToml } from "../../support/fromToml.ts"

describe("client certificates in a cluster", () => {
  let cluster: BrokerCluster
  let a: ClusteredBroker, b: ClusteredBroker
  let authority = ""
  const post = (node: ClusteredBroker, path: string, body: object) =>
    adminCall(node, "POST", `/api/v1/certificates${path}`, body)
  const issue = async (name: string) => (await post(a, "/clients", { name })).body
  const connect = ({ broker }: ClusteredBroker, { certificate, key }: Record<"certificate" | "key", string>) => {
    const { port } = broker.addresses.find(({ name }) => name === "tls") ?? {}
    const options = { ca: authority, cert: certificate, key, reconnectPeriod: 0, will: { topic: "gone", payload: "" } }
    return mqtt.connectAsync(`mqtts://127.0.0.1:${port}`, options, false)
  }

  beforeAll(async () => {
    cluster = new BrokerCluster((settings) =>
      fromToml("", {
        "node.name": settings.node.name,
        "cluster.listen": settings.cluster.listen,
        "cluster.peers": settings.cluster.peers.map((peer) => peer.replace(".sock", "@t.sock")).join(),
        "cluster.max_backoff": "200ms",
        "http.enabled": "false"
      })(settings)
    )
    ;[a, b] = await cluster.start("a@t", "b@t") as [ClusteredBroker, ClusteredBroker]
  })
  afterAll(() => cluster.stop())

  it("refuse wrong names and lifetimes, and a revocation of nothing", async () => {
    const wrong = [{ name: "" }, { name: "a,CN=b" }, { name: "-a" }, { name: "a".repeat(65) }, { name: "a", days: 0 }]
    for (const body of wrong) assert.strictEqual((await post(a, "/clients", body)).status, 400)
    for (const [body, status] of [[{}, 400], [{ name: "" }, 404], [{ serial: "01" }, 404]] as const) {
      assert.strictEqual((await post(a, "/clients/revoke", body)).status, status)
    }
    assert.isEmpty(a.broker.builtIn.uploads.all())
  })

  it("share their CAs, and a revocation by serial number disconnects only that one on another node", async () => {
    const [lost, next] = await Promise.all([issue("meter"), issue("meter")])
    assert.strictEqual(lost.ca_file, next.ca_file)
    const { certificate, key, ...made } = (await post(a, "", { hosts: ["127.0.0.1"] })).body
    authority = made.authority
    const tls = { address: "127.0.0.1", port: 0, certificate, key, ca: lost.ca_file, client_certificate: "required" }
    assert.strictEqual((await adminCall(a, "PATCH", "/api/v1/config", { set: { "listeners.tls": tls } })).status, 200)
    const [leaves, stays] = await Promise.all([connect(b, lost), connect(b, next)])
    for (const one of [leaves, stays]) await one.publishAsync("$delayed/900/valve", "open", { qos: 1 })
    const { body } = await post(a, "/clients/revoke", { serial: lost.serial.toLowerCase() })
    assert.deepStrictEqual([body.revoked.length, body.not_enforced], [1, []])
    assert.deepStrictEqual(body.stopped, { wills: 1, delayed_messages: 1, missing: [] })
    assert.match(await connect(b, lost).then(String, String), /Not authorized/)
    await until("the disconnect", () => !leaves.connected)
    await stays.publishAsync("a", "b", { qos: 1 })
    await stays.endAsync()
    const audit = JSON.stringify((await adminCall(a, "GET", "/api/v1/log/audit")).body)
    for (const text of ["client certificate issued", "client certificate revoked", lost.serial]) {
      assert.include(audit, text)
    }
  })

  it("name the node that a revocation has not reached, which enforces it after the split", async () => {
    const issued = await issue("valve")
    const client = await connect(b, issued)
    const heal = await cluster.part("a@t", "b@t")
    const { body } = await post(a, "/clients/revoke", { name: "valve" })
    assert.deepStrictEqual(body.not_enforced.map(({ node }: { node: string }) => node), ["b@t"])
    await heal()
    await until("the disconnect", () => !client.connected)
    assert.strictEqual(b.broker.counters.wills_published_total, 0)
  })

  it("need attention before they expire, unless they are revoked", async () => {
    const attention = async () => JSON.stringify((await adminCall(a, "GET", "/api/v1/attention")).body)
    await post(a, "/clients", { name: "soon", days: 3 })
    assert.match(await attention(), /client certificate soon.*expires within 3 days/)
    await post(a, "/clients/revoke", { name: "soon" })
    assert.notInclude(await attention(), "client certificate")
  })

  it("of a leaked CA lose their wills and delayed messages, also on a node that was cut off", async () => {
    const issued = await issue("pump")
    const clients = [await connect(a, issued), await connect(b, issued)]
    for (const one of clients) await one.publishAsync("$delayed/900/valve", "open", { qos: 1 })
    const heal = await cluster.part("a@t", "b@t")
    const { body } = await post(a, "/cas/rotate", { purpose: "client", leaked: true })
    assert.deepInclude(body.stopped, { wills: 1, delayed_messages: 1 })
    await heal()
    await until("all is gone", () => b.broker.services.delayed.size + b.broker.sessions.size === 0)
    for (const { broker } of [a, b]) assert.strictEqual(broker.counters.wills_published_total, 0)
  })

  it("do not change the CA that the API shows: it is that of the certificates in use", async () => {
    const show = async (node: ClusteredBroker) => (await adminCall(node, "GET", "/api/v1/certificates")).body
    const { certificate, key, ...rsa } = (await post(a, "", { hosts: ["127.0.0.1"], key_type: "rsa" })).body
    assert.match(rsa.warnings.join(), /not the one in use/)
    assert.deepInclude(await show(a), { authority, key_type: "ecdsa" })
    const set = { "listeners.old": { type: "tls", address: "127.0.0.1", port: 0, certificate, key } }
    await adminCall(a, "PATCH", "/api/v1/config", { set })
    const both = await show(b)
    assert.sameDeepMembers(both.listeners, [{ name: "tls", authority }, { name: "old", authority: rsa.authority }])
    assert.include([authority + rsa.authority, rsa.authority + authority], both.authority)
    await adminCall(a, "PATCH", "/api/v1/config", { set: { "listeners.tls.enabled": false } })
    assert.deepInclude(await show(a), { authority: rsa.authority, key_type: "rsa" })
    assert.deepInclude((await post(a, "", { hosts: ["b"] })).body, { authority: rsa.authority, key_type: "rsa" })
  })
})

describe("a revocation", () => {
  const issued = { serial: "01", id: "x", name: "a", key_type: "rsa", issued_at: 0, expires_at: 1, revoked_at: null }
  const rows: Array<RecordRow> = []
  const putRecord = (kind: string, key: string, value: Uint8Array) => rows.push({ kind, key, value })
  const source = new ClientCertificates({ putRecord, deleteRecord: () => 0 })
  source.put(issued)
  source.put({ ...issued, revoked_at: 2 })

  it("holds at the limit, in any order of the records, and against a removal", () => {
    const records = new ClientCertificates({ putRecord: () => 0, deleteRecord: () => 0 })
    while (records.size < maxClientCertificates) records.put({ ...issued, serial: `other ${records.size}` })
    assert.isTrue(records.isFull)
    for (const { key, value } of rows.toReversed()) assert.isTrue(records.take(key, value))
    for (const { key } of rows) records.take(key, null)
    assert.isTrue(records.isRevoked(issued))
    assert.strictEqual([...records.values()].at(-1)?.revoked_at, 2)
  })

  it("is in force while the store is full, and no key is handed out then", async (test) => {
    let isFull = false
    const node = new DurableBroker(
      (settings) => ({
        ...settings,
        admin: defaultSettings.admin,
        store: { ...settings.store, retryIntervalMillis: 100 }
      }),
      Effect.map(openMemory, (engine) =>
        engineWith(engine, {
          commit: (changes, now) =>
            Effect.suspend(() => isFull ? Effect.fail(storeFailure("full", "no space")) : engine.commit(changes, now))
        }))
    )
    await node.start()
    test.onTestFinished(() => node.stop())
    const post = (path: string) => adminCall(node, "POST", `/api/v1/certificates/clients${path}`, { name: "a" })
    await post("")
    isFull = true
    assert.strictEqual((await post("/revoke")).body.code, "not_on_disk")
    const { clientCertificates } = node.broker.builtIn
    assert.isTrue(clientCertificates.isRevoked([...clientCertificates.values()][0]))
    assert.match((await post("")).body.message, /not handed out/)
    isFull = false
    await until("the store writes", () => node.broker.services.journal.failing === null)
    assert.strictEqual((await post("/revoke")).status, 200)
  })

  it("stays when its node gives up its records to join a cluster", async () => {
    const readRecords = (kind: string, after: string) =>
      Effect.succeed(rows.filter((row) => row.kind === kind && row.key > after))
    const { records } = await Effect.runPromise(changesForJoin({ readRecords }))
    assert.deepStrictEqual(records.slice(0, 2).map(({ value }) => value), [null, rows[1]?.value])
  })
})
