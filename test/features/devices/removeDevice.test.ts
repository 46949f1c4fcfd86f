// The removal of a stolen device, with real clients on one node and on two.
import mqtt from "mqtt"
import { hash } from "node:crypto"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest"
import { runInProcess } from "../../cli/runInProcess.ts"
import { BrokerCluster, until } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"

/** Mosquitto's salted SHA-512 of "secret". */
const hashOfSecret = `$6$${btoa("twelve bytes")}$${hash("sha512", "secrettwelve bytes", "base64")}`

const call = async (node, method: string, path: string, body?: object) =>
  (await adminCall(node, method, `/api/v1/${path}`, body)).body
const remove = (node, id: string, query = "") => call(node, "DELETE", `devices/${encodeURIComponent(id)}?${query}`)
const kinds = (items) =>
  items.map(({ kind, name }) => ["user", "certificate", "login", "ban"].includes(kind) ? `${kind} ${name}` : kind)
const addUser = async (node, name: string, more = {}) => {
  const { users: [{ password }] } = await call(node, "POST", "users/generate", { names: [name], ...more })
  return { username: name, password: Buffer.from(password) }
}
const will = (topic: string, properties = {}) => ({ will: { topic, payload: Buffer.from("gone"), qos: 1, properties } })
const wills = ({ broker }) =>
  broker.services.counters.wills_published_total + broker.services.counters.wills_denied_total
const hasUser = ({ broker }, name: string) => broker.builtIn.users.find(name) !== undefined
const hasSession = ({ broker }, id: string) => broker.sessions.ofClient(id)?.isFinished === false
const away = async (node, client, id: string) => {
  client.drop()
  await eventually("the client is away", () => node.broker.sessions.ofClient(id)?.connected !== true)
}

describe("the removal of a device", () => {
  let node: DurableBroker
  afterEach(() => node?.stop())
  const start = async (toml = `access.anonymous = "loopback"\nauthentication.links = ["users", "anonymous"]`) => {
    node = await new DurableBroker((settings) => {
      const { dataDir } = settings.node
      writeFileSync(join(dataDir, "passwords"), `ann:${hashOfSecret}\n`, { mode: 0o600 })
      const text = `authorization.sources = [{ type = "built_in" }]\nauthorization.no_match = "allow"\n${toml}`
      const { access, auth_password_file, authentication, authorization, watches } =
        fromToml(text.replace("DATA", dataDir))(settings).settings
      const admin = { ...settings.admin, socket: join(dataDir, "emqttd.sock") }
      return { ...settings, access, admin, auth_password_file, authentication, authorization, watches }
    }).start()
  }
  const ctl = (words: string) =>
    runInProcess([
      "ctl",
      "devices",
      ...words.split(" "),
      "--socket",
      join(node.broker.services.settings.node.dataDir, "emqttd.sock")
    ])

  it("shows what will go, removes just that without a will or an alert, and can be repeated", async () => {
    await start()
    const login = await addUser(node, "meter", { own_topics: true })
    await call(node, "POST", "rules", { rule: { effect: "allow", user: ["meter", "other"], topics: ["news"] } })
    await call(node, "PUT", "devices/m%2F1", { display_name: "Meter" })
    const other = await node.connect(5, { clientId: "other" })
    const device = await node.durable(5, "m/1", { ...login, ...will("meter/state") })
    await device.subscribe("meter/set", 1)
    for (const [client, topic] of [[device, "meter/power"], [other, "meter/config"]] as const) {
      await client.publish(topic, "1", { qos: 1, retain: true })
      await client.publish(`$delayed/600/${topic}`, "1", { qos: 1 })
    }
    await other.publish("meter/set", "on", { qos: 1 })
    await device.receive("publish")

    const preview = await remove(node, "m/1", "dry_run=true&retained=true")
    const all = [
      "user meter",
      "connection",
      "session",
      "will",
      "delayed",
      "entry",
      "retained",
      "access_rule",
      "access_rule",
      "access_rule"
    ]
    expect(kinds(preview.changes)).toEqual(all)
    await device.ping()
    expect(JSON.stringify(await call(node, "GET", "log/audit"))).not.toContain("device removed")

    expect(await remove(node, "m/1", `retained=true&plan=${preview.plan}`)).toEqual({ ...preview, dry_run: false })
    await device.receive("disconnect", { reasonCode: 0x98 })
    const { entries } = await call(node, "GET", "log/audit")
    expect(entries[0]).toMatchObject({ action: "device removed", fields: { client_id: "m/1" } })
    expect((await call(node, "GET", "alerts")).alerts.filter(({ kind }) => /lost|drop/.test(kind))).toEqual([])
    expect(wills(node)).toBe(0)

    await node.crash()
    await expect(node.connect(5, { clientId: "m/1", ...login })).rejects.toThrow()
    expect([hasSession(node, "m/1"), wills(node)]).toEqual([false, 0])
    expect((await call(node, "GET", "retained")).retained.map(({ topic }) => topic)).toEqual(["meter/config"])
    expect((await call(node, "GET", "delayed")).delayed.map(({ topic }) => topic)).toEqual(["meter/config"])
    expect(node.broker.builtIn.rules.list.map(({ table }) => table.user)).toEqual([["other"]])
    expect(await remove(node, "m/1")).toMatchObject({ changes: [], kept: [], missing: [] })
  })

  it("finds the user of a device that is offline, and discards a will that waits", async () => {
    await start()
    await away(node, await node.connect(5, { clientId: "clean", ...await addUser(node, "one") }), "clean")
    const late = { ...await addUser(node, "two"), ...will("state", { willDelayInterval: 600 }) }
    await away(node, await node.durable(5, "late", late), "late")
    expect(kinds((await remove(node, "clean")).changes)).toEqual(["user one", "entry"])
    expect(kinds((await remove(node, "late")).changes)).toEqual(["user two", "session", "will", "entry"])
    expect([hasUser(node, "one"), hasUser(node, "two"), wills(node)]).toEqual([false, false, 0])
  })

  it("keeps a shared user and the denials, until the operator names the user", async () => {
    await start()
    const login = await addUser(node, "fleet")
    await call(node, "POST", "rules", { rule: { effect: "deny", client: "a", topics: ["vault"] } })
    await away(node, await node.connect(5, { clientId: "sleeper", ...login }), "sleeper")
    await node.connect(5, { clientId: "a", ...login })
    const { kept } = await remove(node, "a")
    expect(kept).toEqual([{ kind: "user", name: "fleet", text: expect.stringContaining("such as sleeper") }])
    expect([hasUser(node, "fleet"), node.broker.builtIn.rules.list.length]).toEqual([true, 1])
    const second = await node.connect(5, { clientId: "b", ...login })
    expect((await remove(node, "a", "revoke=fleet")).kept).toEqual([])
    await second.receive("disconnect", { reasonCode: 0x98 })
    expect([hasUser(node, "fleet"), node.broker.builtIn.rules.list.length]).toEqual([false, 0])
  })

  it("keeps the user whose name a client has only claimed as its id, and refuses a plan that is outdated", async () => {
    await start()
    const [thief, honest] = [await addUser(node, "thief"), await addUser(node, "pump")]
    await node.connect(5, { clientId: "pump" })
    expect(kinds((await remove(node, "pump", "dry_run=true")).kept)).toEqual(["user pump", "login anonymous"])
    const stolen = await node.connect(5, { clientId: "pump", ...thief })
    const { changes, kept, plan } = await remove(node, "pump", "dry_run=true")
    expect([kinds(changes)[0], kinds(kept)]).toEqual(["user thief", ["user pump"]])
    await stolen.disconnect()
    const client = await node.connect(5, { clientId: "pump", ...honest })
    expect(await remove(node, "pump", `plan=${plan}`)).toMatchObject({ _tag: "Refused" })
    await client.ping()
    expect(hasUser(node, "pump")).toBe(true)
  })

  it("names a password file, and bans the client id and the user", async () => {
    await start(`authentication.links = ["password_file"]\nauth_password_file = { path = "DATA/passwords" }`)
    const login = { username: "ann", password: Buffer.from("secret") }
    const client = await node.connect(5, { clientId: "a", ...login, ...will("state") })
    expect(kinds((await remove(node, "a", "dry_run=true")).kept)).toEqual(["login password_file"])
    const { changes } = await remove(node, "a", "ban=true")
    expect(kinds(changes).slice(0, 2)).toEqual(["ban a", "ban ann"])
    await client.receive("disconnect")
    await expect(node.connect(5, { clientId: "new-id", ...login })).rejects.toThrow()
    expect([wills(node), (await call(node, "GET", "devices")).total]).toEqual([0, 0])
  })

  it("names a watch that would miss the device", async () => {
    await start(`watches.doors = { devices = ["a"], offline_for = "1h" }`)
    expect((await remove(node, "a", "dry_run=true")).kept).toMatchObject([{ kind: "watch", name: "doors" }])
    expect((await remove(node, "b", "dry_run=true")).kept).toEqual([])
  })

  it("needs --yes in a script", async () => {
    await start()
    await node.connect(5, { clientId: "a", ...await addUser(node, "ann") })
    expect(await ctl("remove a")).toMatchObject({ code: 2, stdout: expect.stringContaining("Delete the user ann") })
    expect(await ctl("remove a --dry-run --yes")).toMatchObject({ code: 0 })
    expect(hasUser(node, "ann")).toBe(true)
    expect(await ctl("remove a --yes --revoke x")).toMatchObject({
      code: 0,
      stdout: expect.stringContaining("removed: a")
    })
    expect(await ctl("remove a --yes")).toMatchObject({ code: 0, stdout: expect.stringContaining("nothing to remove") })
  })
})

describe("the removal of a device in a cluster", () => {
  let cluster: BrokerCluster, a, b
  beforeAll(async () => {
    cluster = new BrokerCluster((settings) =>
      fromToml(`authentication.links = ["users"]`, {
        "node.name": settings.node.name,
        "cluster.listen": settings.cluster.listen,
        "cluster.peers": settings.cluster.peers.map((peer) => peer.replace(".sock", "@t.sock")).join(),
        "cluster.max_backoff": "200ms",
        "http.enabled": "false"
      })(settings)
    )
    ;[a, b] = await cluster.start("a@t", "b@t")
    // Loading the API must not count towards the time in which a node has to respond.
    for (const node of [a, b]) await call(node, "GET", "devices")
  })
  afterAll(() => cluster.stop())
  const userOfBoth = async (name: string) => {
    const login = await addUser(a, name)
    await until("the user is on both nodes", () => hasUser(b, name))
    return login
  }

  it("covers a device on another node, and sees who shares a user there", async () => {
    const [own, shared] = [await userOfBoth("own"), await userOfBoth("shared")]
    const device = await b.durable("d", { ...own, ...will("state") })
    await device.publish("d/power", "1", { qos: 1, retain: true })
    await device.publish("$delayed/600/d", "1", { qos: 1 })
    await until("the copy", () => a.broker.services.retainer.get("d/power") !== undefined)
    const { changes, missing } = await remove(a, "d", "retained=true")
    expect([kinds(changes), missing]).toEqual([[
      "user own",
      "connection",
      "session",
      "will",
      "delayed",
      "entry",
      "retained"
    ], []])
    expect([hasUser(b, "own"), hasSession(b, "d"), b.broker.services.delayed.size]).toEqual([false, false, 0])
    await device.receive("disconnect", { reasonCode: 0x98 })
    expect([(await remove(b, "d")).changes, wills(a), wills(b)]).toEqual([[], 0, 0])

    await a.connect(5, { clientId: "here", ...shared })
    await b.connect(5, { clientId: "there", ...shared })
    expect(kinds((await remove(a, "here")).kept)).toEqual(["user shared"])
  })

  it("revokes a certificate without publishing the will", async () => {
    const issued = await call(a, "POST", "certificates/clients", { name: "valve" })
    const { authority, certificate, key } = await call(a, "POST", "certificates", { hosts: ["127.0.0.1"] })
    const tls = { address: "127.0.0.1", port: 0, certificate, key, ca: issued.ca_file, client_certificate: "required" }
    await call(a, "PATCH", "config", { set: { "listeners.tls": { ...tls, authentication: ["certificate"] } } })
    const { port } = b.broker.addresses.find(({ name }) => name === "tls")
    const options = { ca: authority, cert: issued.certificate, key: issued.key, reconnectPeriod: 0, ...will("state") }
    const connect = () =>
      mqtt.connectAsync(`mqtts://127.0.0.1:${port}`, { ...options, clientId: "v", protocolVersion: 5 }, false)
    const client = await connect()
    const { changes, kept } = await remove(a, "v")
    expect([kinds(changes)[0], kept]).toEqual(["certificate valve", []])
    await until("the disconnect", () => !client.connected)
    await expect(connect()).rejects.toThrow(/Not authorized/)
    expect([wills(a), wills(b), (await remove(a, "v")).changes]).toEqual([0, 0, []])
  })

  it("names the node that does not respond, and finishes when it is repeated", async () => {
    const device = await b.durable("far", await userOfBoth("distant"))
    const heal = await cluster.part("a@t", "b@t")
    expect((await remove(a, "far")).missing.map(({ node }) => node)).toEqual(["b@t"])
    await heal()
    await eventually("both nodes respond", async () => (await remove(a, "far", "dry_run=true")).missing.length === 0)
    expect(kinds((await remove(a, "far")).changes)).toEqual(["user distant", "connection", "session", "entry"])
    await device.receive("disconnect", { reasonCode: 0x98 })
  })
})
