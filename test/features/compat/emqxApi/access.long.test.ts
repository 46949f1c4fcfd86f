// What provisioning scripts call: login, users and access rules, with the requests and responses of EMQX.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { needs } from "../../../support/applicable.ts"
import { type CurlBroker, startCurlBroker } from "./curlBroker.ts"

const users = "/api/v5/authentication/password_based:built_in_database/users"
const rules = "/api/v5/authorization/sources/built_in_database/rules"

describe("EMQX's calls for users and access rules", needs("curl"), () => {
  let broker: CurlBroker
  let admin = ""
  let viewer = ""
  beforeAll(async () => {
    broker = await startCurlBroker((settings) => ({
      ...settings,
      authentication: { ...settings.authentication, links: ["users"] }
    }))
    admin = await broker.key("ops")
    viewer = await broker.key("look", "viewer")
  })
  afterAll(() => broker.stop())

  const call = (path: string, ...args: ReadonlyArray<string>) => broker.curl(path, "-u", admin, ...args)
  const send = (method: string, path: string, body: unknown) =>
    call(path, "-X", method, "-H", "Content-Type: application/json", "-d", JSON.stringify(body))
  /** The reason code of the CONNACK. */
  const knock = async (username: string, password: string) => {
    const client = await broker.open(5)
    client.sendConnect({ clientId: "knock", username, password: Buffer.from(password) })
    const { reasonCode } = await client.receive("connack")
    client.drop()
    return reasonCode
  }

  it("a user is added once, shown, changed and deleted; the colon is raw or encoded", async () => {
    const added = await send("POST", users, { user_id: "meter-1", password: "s3cret", is_superuser: false })
    assert.deepStrictEqual([added.status, added.json], [201, { user_id: "meter-1", is_superuser: false }])
    const again = await send("POST", users.replace(":", "%3A"), { user_id: "meter-1", password: "other" })
    assert.deepStrictEqual([again.status, again.json.code], [409, "ALREADY_EXISTS"])
    assert.strictEqual(await knock("meter-1", "s3cret"), 0)
    const changed = await send("PUT", `${users}/meter-1`, { password: "brush", is_superuser: true })
    assert.deepStrictEqual([changed.status, changed.json], [200, { user_id: "meter-1", is_superuser: true }])
    assert.deepStrictEqual([await knock("meter-1", "s3cret"), await knock("meter-1", "brush")], [0x86, 0])
    assert.strictEqual((await send("PUT", `${users}/meter-1`, { is_superuser: false })).json.is_superuser, false)
    assert.strictEqual(await knock("meter-1", "brush"), 0)
    const { json } = await call(`${users}?like_user_id=meter&limit=1`)
    assert.deepStrictEqual(json, {
      data: [{ user_id: "meter-1", is_superuser: false }],
      meta: { page: 1, limit: 1, count: 1, hasnext: false }
    })
    assert.strictEqual((await call(`${users}/meter-1`, "-X", "DELETE")).status, 204)
    const gone = await call(`${users}/meter-1`, "-X", "DELETE")
    assert.deepStrictEqual([gone.status, gone.json.code], [404, "NOT_FOUND"])
  })

  it("names with / ? #, spaces and umlauts work percent-encoded", async () => {
    const name = "Gerät/1 ?#%"
    assert.strictEqual((await send("POST", users, { user_id: name, password: "x" })).status, 201)
    const found = await call(`${users}/${encodeURIComponent(name)}`)
    assert.deepStrictEqual(found.json, { user_id: name, is_superuser: false })
    assert.strictEqual((await send("PUT", `${rules}/users/${encodeURIComponent(name)}`, { rules: [] })).status, 204)
    assert.strictEqual((await call(`${users}/${encodeURIComponent(name)}`, "-X", "DELETE")).status, 204)
    assert.strictEqual((await call(`${users}/%zz`)).status, 400)
  })

  it("pages: in the order of the names, with a limit", async () => {
    for (const name of ["p3", "p1", "p2"]) await send("POST", users, { user_id: name, password: "x" })
    const page = async (query: string) => (await call(`${users}?${query}`)).json
    const second = await page("like_user_id=p&page=2&limit=2")
    assert.deepStrictEqual(second.data.map(({ user_id }: { user_id: string }) => user_id), ["p3"])
    assert.deepStrictEqual(second.meta, { page: 2, limit: 2, count: 3, hasnext: false })
    assert.deepStrictEqual((await page("page=1&limit=2")).meta.hasnext, true)
    assert.strictEqual((await page("page=0")).code, "INVALID_PARAMETER")
    assert.strictEqual((await page("limit=10001")).code, "INVALID_PARAMETER")
  })

  it("users are imported from JSON and from a CSV file", async () => {
    const importing = users.replace("/users", "/import_users?type=plain")
    const json = await send("POST", importing, [
      { user_id: "i1", password: "one", is_superuser: true },
      { user_id: "i2", password: "", is_superuser: false }
    ])
    assert.deepStrictEqual(json.json, { total: 2, success: 1, override: 0, skipped: 0, failed: 1 })
    const file = path.join(broker.broker.services.settings.node.dataDir, "users.csv")
    fs.writeFileSync(file, 'user_id,password,is_superuser\r\ni1,"a,""b",false\ni3,three,true\n')
    const csv = await call(importing, "-F", `filename=@${file}`)
    assert.deepStrictEqual(csv.json, { total: 2, success: 1, override: 1, skipped: 0, failed: 0 })
    assert.deepStrictEqual([await knock("i1", 'a,"b'), await knock("i3", "three")], [0, 0])
    assert.strictEqual((await call(`${users}/i3`)).json.is_superuser, true)
    const hashes = await send("POST", importing.replace("plain", "hash"), [{ user_id: "i4", password_hash: "00" }])
    assert.deepStrictEqual([hashes.status, hashes.json.code], [400, "BAD_REQUEST"])
  })

  it("access rules: added once, listed, replaced and deleted; they decide in the order of EMQX", async () => {
    await send("POST", users, { user_id: "ann", password: "x" })
    const all = { rules: [{ topic: "r/#", permission: "deny", action: "all" }] }
    assert.strictEqual((await send("POST", `${rules}/all`, all)).status, 204)
    const ann = [{
      username: "ann",
      rules: [
        { topic: "r/${username}/+", permission: "allow", action: "publish" },
        { topic: "r/of-${username}", permission: "allow", action: "publish" },
        { topic: "eq r/#", permission: "allow", action: "subscribe" }
      ]
    }]
    assert.strictEqual((await send("POST", `${rules}/users`, ann)).status, 204)
    const again = await send("POST", `${rules}/users`, ann)
    assert.deepStrictEqual([again.status, again.json.code], [409, "ALREADY_EXISTS"])
    const client = await broker.connect(5, { clientId: "c/1", username: "ann", password: Buffer.from("x") })
    const allowed = async (topic: string) => {
      client.send(Buffer.from([0x32, 7 + topic.length, 0, topic.length, ...Buffer.from(topic), 0, 1, 0, 0x78, 0x78]))
      return (await client.receive("puback")).reasonCode === 0x87 ? "denied" : "allowed"
    }
    assert.deepStrictEqual([await allowed("r/ann/1"), await allowed("r/bob/1")], ["allowed", "denied"])
    assert.deepStrictEqual([await allowed("r/of-ann"), await allowed("r/of-bob")], ["allowed", "denied"])
    // Rules for the client id come first.
    const one = [{ clientid: "c/1", rules: [{ topic: "r/ann/1", permission: "deny", action: "all" }] }]
    assert.strictEqual((await send("POST", `${rules}/clients`, one)).status, 204)
    assert.deepStrictEqual([await allowed("r/ann/1"), await allowed("r/ann/2")], ["denied", "allowed"])
    assert.strictEqual((await call(`${rules}/clients/c%2F1`, "-X", "DELETE")).status, 204)
    assert.strictEqual((await call(`${rules}/clients/c%2F1`, "-X", "DELETE")).status, 404)
    assert.strictEqual(await allowed("r/ann/1"), "allowed")

    const shown = (rule: object) => ({ qos: [0, 1, 2], retain: "all", ...rule })
    assert.deepStrictEqual((await call(`${rules}/users`)).json, {
      data: [{ username: "ann", rules: ann[0]?.rules.map(shown) }],
      meta: { page: 1, limit: 100, count: 1, hasnext: false }
    })
    assert.deepStrictEqual((await call(`${rules}/all`)).json, { rules: all.rules.map(shown) })
    const other = { topic: "r/x", permission: "allow", action: "publish", qos: [1], retain: false }
    const replaced = await send("PUT", `${rules}/users/ann`, { username: "ann", rules: [other] })
    assert.strictEqual(replaced.status, 204)
    assert.deepStrictEqual((await call(`${rules}/users/ann`)).json, { username: "ann", rules: [other] })
    assert.deepStrictEqual([await allowed("r/ann/1"), await allowed("r/x")], ["denied", "allowed"])
  })

  it("a rule without an equal here is refused, and the others of the request are not added", async () => {
    const refused = async (rule: object, word: string) => {
      const good = { topic: "a", permission: "allow", action: "all" }
      const { json, status } = await send("POST", `${rules}/users`, [{
        username: "eve",
        rules: [good, { ...good, ...rule }]
      }])
      assert.deepStrictEqual([status, json.code], [400, "BAD_REQUEST"])
      assert.include(json.message, word)
    }
    await refused({ topic: "a/${client_attrs.site}" }, "${client_attrs.site}")
    await refused({ topic: "eq a/${username}" }, "both eq and a placeholder")
    await refused({ retain: true }, "retain")
    await refused({ topic: "a/#/b" }, "a/#/b")
    await refused({ permission: "maybe" }, "permission")
    assert.strictEqual((await call(`${rules}/users/eve`)).status, 404)
  })

  it("roles: viewers read, others get 403 with a reason; no credentials: 401", async () => {
    assert.strictEqual((await broker.curl(users, "-u", viewer)).status, 200)
    const denied = await broker.curl(`${users}/ann`, "-u", viewer, "-X", "DELETE")
    assert.strictEqual(denied.status, 403)
    assert.include(denied.json.message, "administrator")
    assert.strictEqual((await broker.curl(users, "-u", await broker.key("send", "publisher"))).status, 403)
    const unknown = await broker.curl(users)
    assert.deepStrictEqual([unknown.status, unknown.json.code], [401, "BAD_API_KEY_OR_SECRET"])
    assert.match(unknown.headers, /^www-authenticate: Basic /im)
  })

  it("login: the token has the rights of the key, as long as the key is there", async () => {
    const login = (username: string, password: string) =>
      broker.curl("/api/v5/login", "-H", "Content-Type: application/json", "-d", JSON.stringify({ username, password }))
    const [name = "", secret = ""] = (await broker.key("script", "viewer")).split(":")
    const { json, status } = await login(name, secret)
    assert.deepStrictEqual([status, json.role, typeof json.version], [200, "viewer", "string"])
    const bearer = (path: string, ...args: ReadonlyArray<string>) =>
      broker.curl(path, "-H", `Authorization: Bearer ${json.token}`, ...args)
    assert.strictEqual((await bearer(users)).status, 200)
    assert.strictEqual((await bearer("/api/v1/status")).status, 200)
    assert.strictEqual((await bearer(`${users}/ann`, "-X", "DELETE")).status, 403)
    assert.strictEqual((await call("/api/v1/keys/script", "-X", "DELETE")).status, 204)
    assert.strictEqual((await bearer(users)).status, 401)
    const wrong = await login(name, secret)
    assert.deepStrictEqual([wrong.status, wrong.json.code], [401, "BAD_USERNAME_OR_PWD"])
    assert.strictEqual((await login("ann", "x")).status, 403)
  })

  it("each change has a line in the log that names its author, also many at once", async () => {
    const names = Array.from({ length: 15 }, (_, index) => `log-${index}`)
    for (const name of names) await send("POST", users, { user_id: name, password: "x" })
    const lines = broker.lines.filter((line) => line.startsWith("user added") && line.includes('"by":"key ops"'))
    for (const name of names) assert.isTrue(lines.some((line) => line.includes(`"${name}"`)), name)
    assert.notMatch(broker.lines.join("\n"), /s3cret/)
  })

  it("other paths say that they are not supported, and what comes closest", async () => {
    const { json, status } = await call("/api/v5/listeners/tcp:default")
    assert.deepStrictEqual([status, json.code], [404, "NOT_FOUND"])
    assert.include(json.message, "/api/v1/listeners/")
    for (const path of ["/api/v2/nodes", "/api/v4/clients"]) {
      assert.include((await call(path)).json.message, `does not support ${path}.`)
    }
    const patched = await call(users, "-X", "PATCH")
    assert.deepStrictEqual([patched.status, patched.json.code], [405, "METHOD_NOT_ALLOWED"])
  })
})

it("if there is no room for all rules of a request, none stays", needs("curl"), async () => {
  const broker = await startCurlBroker((settings) => ({
    ...settings,
    authorization: { ...settings.authorization, maxBuiltInRules: 150 }
  }))
  try {
    const add = async (count: number) => {
      const entries = Array.from({ length: count }, (_, index) => ({
        clientid: `c${index}`,
        rules: [{ topic: `t/${index}`, permission: "allow", action: "all" }]
      }))
      return broker.curl(`${rules}/clients`, "-u", key, "-d", JSON.stringify(entries))
    }
    const key = await broker.key("ops")
    const { json, status } = await add(151)
    assert.strictEqual(status, 400)
    assert.include(json.message, "max_built_in_rules")
    assert.strictEqual((await broker.curl(`${rules}/clients`, "-u", key)).json.meta.count, 0)
    assert.strictEqual((await add(150)).status, 204)
    assert.strictEqual((await broker.curl(`${rules}/clients?limit=1`, "-u", key)).json.meta.count, 150)
  } finally {
    await broker.stop()
  }
})

it("rules are refused if the broker would not ask them", needs("curl"), async () => {
  const broker = await startCurlBroker((settings) => ({
    ...settings,
    authorization: { ...settings.authorization, sources: [{ type: "default", path: "" }] }
  }))
  try {
    const { json, status } = await broker.curl(`${rules}/all`, "-u", await broker.key("ops"))
    assert.strictEqual(status, 404)
    assert.include(json.message, "authorization.sources")
  } finally {
    await broker.stop()
  }
})
