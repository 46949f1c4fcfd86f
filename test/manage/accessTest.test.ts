// `emqttd acl test` and the dashboard's test say what a client really gets, for random access rules and requests.
// ACCESS_SEED=7 repeats a run.
import * as fs from "node:fs"
import * as path from "node:path"
import { assert, it, onTestFinished } from "vitest"
import { runInProcess } from "../cli/runInProcess.ts"
import { Random } from "../mqtt/generators.ts"
import { adminCall } from "../support/adminCall.ts"
import { fromToml } from "../support/fromToml.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"
import { hasManySeeds } from "../support/manySeeds.ts"
import { TestClient } from "../support/TestClient.ts"

const settingsOf = (random: Random) => `
http.enabled = false
access = { anonymous = "anywhere", refused_subscriptions = ["b/+"] }
authentication = { links = ["users", "anonymous"], failures_per_address = 0, failures_per_client_id = 0 }
authorization = { sources = [{ type = "built_in" }], no_match = "${random.one(["allow", "allow", "deny"])}" }
delayed.enabled = ${!random.chance(4)}
listeners.ws.enabled = false
listeners.mounted = { address = "127.0.0.1", port = 0, mountpoint = "${random.one(["m/", "m/%u/", "tenants/"])}" }
streams.past = { filters = ["a/#"], per_tenant = ${random.chance(2)} }
rewrite.rules = [
  { action = "all", filter = "old/#", pattern = '^old/(.+)$', to = "a/$1" },
  { action = "publish", filter = "late/#", pattern = '^late/(.+)$', to = "$delayed/900/%u/$1" }
]`

const users = ["ann", "root", "off", "bound", "banned", "acme/dev", "acme/off", "idle/dev"]
const topics = ["a/x", "a/y", "b/x", "old/x", "late/x", "ann/x", "dev/x", "$SYS/x", "tenants/acme/a/x"]
const filters = [...topics, "#", "a/#", "b/+", "+/x", "old/#", "tenants/#", "$SYS/#"]
const prefixes = {
  publish: ["", "", "", "$delayed/900/", "$delayed/900/", "$delayed/soon/"],
  subscribe: ["", "", "", "$share/g/", "$s/latest/", "$stream/past/latest/"]
}

const call = async (node: InnerBroker, method: string, url: string, payload?: unknown) => {
  const { body, status } = await adminCall(node, method, `/api/v1/${url}`, payload)
  assert.isBelow(status, 300, `${url}: ${JSON.stringify(body)}`)
  return body
}

/** Returns the passwords. */
const addClients = async (node: InnerBroker): Promise<ReadonlyMap<string, string>> => {
  for (const name of ["acme", "idle"]) await call(node, "POST", "tenants", { name })
  const passwords = new Map<string, string>()
  for (const user of users) {
    const [name, tenant] = user.split("/").reverse()
    const added = await call(node, "POST", "users/generate", { names: [name], tenant, superuser: name === "root" })
    passwords.set(user, added.users[0].password)
  }
  for (const name of ["off", "acme%2Foff"]) await call(node, "PATCH", `users/${name}`, { disabled: true })
  await call(node, "PATCH", "users/bound", { client_id: "one" })
  await call(node, "PATCH", "tenants/idle", { suspended: true })
  await call(node, "POST", "bans", { kind: "user_name", value: "banned", reason: "", milliseconds: null })
  return passwords
}

const ruleOf = (random: Random) => ({
  effect: random.one(["allow", "deny"]),
  action: random.one(["publish", "subscribe", "pubsub"]),
  topics: [random.one([...filters, "%u/#", "$delayed/#"])],
  ...random.one([
    {},
    {},
    { user: random.one(users) },
    { client: "one" },
    { listener: "mounted" },
    { tenant: "acme" },
    { tenant: "*", effect: "deny", binding: true, topics: [random.one(["a/#", "b/x"])] }
  ])
})

const requestOf = (random: Random) => {
  const action = random.one(["publish", "subscribe"] as const)
  return {
    action,
    topic: random.one(prefixes[action]) + random.one(action === "publish" ? topics : filters),
    user: random.one([...users, "ann", "ann", "acme/dev", "acme/dev", undefined, undefined]),
    client: random.one(["one", "two"]),
    listener: random.one(["tcp", "tcp", "tcp", "mounted"])
  }
}

const isAllowed = async (node: InnerBroker, request: ReturnType<typeof requestOf>, password = "") => {
  const { action, client: clientId, listener, topic, user } = request
  const client = await TestClient.open(node.broker.addresses.find(({ name }) => name === listener)?.port ?? 0, 5)
  client.sendConnect({ clientId, ...user !== undefined && { username: user, password: Buffer.from(password) } })
  if ((await client.receive("connack")).reasonCode !== 0) {
    client.drop()
    return false
  }
  if (action === "subscribe") client.send({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic, qos: 1, rh: 2 }] })
  else client.send({ cmd: "publish", messageId: 1, topic, payload: "", qos: 1, dup: false, retain: false })
  const code = action === "subscribe"
    ? (await client.receive("suback")).granted[0]
    : (await client.receive("puback")).reasonCode ?? 0
  client.send({ cmd: "disconnect" })
  while (await client.nextOrClosed() !== undefined);
  return Number(code) < 0x80
}

const given = process.env["ACCESS_SEED"]
const seeds = given === undefined ? Array.from({ length: hasManySeeds ? 40 : 3 }, (_, at) => at + 1) : [Number(given)]

it.each(seeds)("the command, the API and a client get the same decisions, seed %i", async (seed) => {
  const random = new Random(seed)
  const toml = settingsOf(random)
  const node = await startInnerBroker(fromToml(toml))
  onTestFinished(node.stop)
  const { dataDir } = node.broker.services.settings.node
  const config = path.join(dataDir, "emqttd.toml")
  fs.writeFileSync(config, `listeners.tcp.port = 1883\n${toml}`)
  const passwords = await addClients(node)
  for (let count = 0; count < 10; count++) await call(node, "POST", "rules", { rule: ruleOf(random) })

  for (let count = 0; count < 50; count++) {
    const request = requestOf(random)
    const { action, client, listener, topic, user } = request
    // The tenant is given by itself, or as a part of the user name.
    const [name, tenant] = random.chance(2) ? user?.split("/").reverse() ?? [] : [user]
    const who = { ...name && { user_name: name }, ...tenant && { tenant } }
    const query = new URLSearchParams({ action, topic, client_id: client, listener, qos: "1", ...who })
    const ofApi = await call(node, "GET", `rules/test?${query}`)
    const flags = { config, data: dataDir, client, listener, qos: "1", user: name, tenant }
    const words = Object.entries(flags).flatMap(([flag, value]) => value === undefined ? [] : [`--${flag}`, value])
    const { code, stderr, stdout } = await runInProcess(["acl", "test", ...words, action, topic])
    const allowed = await isAllowed(node, request, passwords.get(user ?? ""))
    assert.deepStrictEqual(
      [ofApi.allowed, code, stdout],
      [allowed, allowed ? 0 : 1, `${allowed ? "allow" : "deny"}: ${ofApi.by}\n`],
      JSON.stringify({ ...request, stderr })
    )
  }
})
