// What the broker sends to the dashboard, without a browser: files, rights, limits, and the responses of two workers.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { execFileSync } from "node:child_process"
import * as fs from "node:fs"
import * as net from "node:net"
import * as path from "node:path"
import { gzipSync } from "node:zlib"
import { startBroker } from "../../../scripts/dashboard/startBroker.ts"
import { skipUnless } from "../../support/applicable.ts"
import { dashboardScripts } from "../../support/dashboardScripts.ts"
import { eventually } from "../../support/eventually.ts"
import { basic, startHttpBroker } from "../../support/httpBroker.ts"
import { programAt } from "../../support/serverProcess.ts"

const settings = "http.max_streams = 1\n"

describe("the broker behind the dashboard", () => {
  let broker, viewer
  beforeAll(async () => {
    broker = await startBroker(settings)
    viewer = await keyFor("viewer")
  })
  afterAll(() => broker.stop())

  const keyFor = async (role: string) =>
    basic(`${role}:${(await broker.api("POST", "keys", { name: role, role })).secret}`)
  const get = (target: string, headers = viewer) => fetch(`${broker.url}/${target}`, { headers })
  const topics = async (query: string) =>
    (await broker.api("GET", `topics/tree?${query}`)).branches.map(({ topic }) => topic)

  /** fetch cannot upgrade, and may keep the socket of a cancelled response. */
  const send = async (line: string, headers: object, body = "") => {
    const { host, port } = new URL(broker.url)
    const socket = net.connect(Number(port), "127.0.0.1").on("error", () => {})
    const all = Object.entries({ host, ...headers, "content-length": body.length })
    socket.write(`${line} HTTP/1.1\r\n${all.map((pair) => `${pair.join(": ")}\r\n`).join("")}\r\n${body}`)
    let text = ""
    socket.on("data", (chunk) => text += chunk)
    await eventually("a response", () => text.includes("\r\n\r\n"))
    return { socket, status: Number(text.split(" ")[1]), text: () => text }
  }

  it("serves a first view of less than 100 KB, and no file that names another site", async () => {
    let bytes = 0
    const [all, first] = [await dashboardScripts(broker.url, "all"), await dashboardScripts(broker.url, "first view")]
    for (const name of ["", ...all.keys(), "dashboard/page.css", "dashboard/icon.svg"]) {
      const response = await get(name, {})
      const text = await response.text()
      assert.strictEqual(response.status, 200)
      // The names of XML namespaces are never requested.
      assert.notMatch(text, /https?:\/\/(?!www\.w3\.org\/)/)
      if (first.has(name) || !all.has(name)) bytes += gzipSync(text).length
      if (name !== "") {
        assert.strictEqual((await get(name, { "if-none-match": response.headers.get("etag") })).status, 304)
      } else {assert.match(
          response.headers.get("content-security-policy"),
          /^default-src 'none'; script-src 'self';.*frame-ancestors 'none'; require-trusted-types-for 'script'/
        )}
    }
    assert.isBelow(bytes, 100_000)
    assert.strictEqual((await get("dashboard/chunk-00000000.js", {})).status, 404)
  })

  it("lists retained and published topics level by level, 200 at most, and finds the others", async () => {
    const message = (topic: string, retain = false) => ({ topic, payload: "secret", retain, qos: 1 })
    await broker.api("POST", "publish", [message("a/kept", true), message("a/both", true), message("/x", true)])
    assert.includeMembers(await topics(""), ["", "a"])
    const many = Array.from({ length: 300 }, (_, number) => message(`many/${number + 100}/v`))
    await broker.api("POST", "publish", [message("a/both"), message("a/live"), ...many])
    assert.deepStrictEqual(await topics("parent=a"), ["a/both", "a/kept", "a/live"])
    const first = (await broker.api("GET", "topics/tree")).branches
    assert.include(first.find(({ topic }) => topic === "a"), { children: 3, children_exact: true })
    assert.deepStrictEqual(await topics("parent="), ["/x"])
    const { branches, total } = await broker.api("GET", "topics/tree?parent=many")
    assert.deepStrictEqual([branches.length, total], [200, 300])
    assert.deepStrictEqual(await topics("search=y/399"), ["many/399"])

    await broker.api("POST", "publish", ["h/küche/Füllstand", "h/se\u0301jour", "h/Straße"].map((one) => message(one)))
    const searches = ["KUCHE", "füllstand", "séjour", "strasse", "Y/399", "H/#", "m.ny", "(["]
    const found = (loose: boolean) =>
      Promise.all(searches.map((one) => topics(String(new URLSearchParams({ search: one, loose: String(loose) })))))
    assert.deepStrictEqual(await found(true), [
      ["h/küche"],
      ["h/küche/Füllstand"],
      ["h/se\u0301jour"],
      ["h/Straße"],
      [
        "many/399"
      ],
      [],
      [],
      []
    ])
    assert.isEmpty((await found(false)).flat())
  })

  it("takes a search with a wildcard as a topic filter [MQTT-4.7.2-1]", async () => {
    const published = ["tele", "tele/a/SENSOR", "tele/b/SENSOR", "tele/b/SENSOR/raw", "tele//SENSOR", "$own/a/SENSOR"]
    await topics("")
    await broker.api("POST", "publish", published.map((topic, at) => ({ topic, payload: "1", retain: at % 2 === 1 })))
    const found = (filter: string) => topics(`search=${encodeURIComponent(filter)}`)
    assert.deepStrictEqual(await found("+/+/SENSOR"), ["tele//SENSOR", "tele/a/SENSOR", "tele/b/SENSOR"])
    assert.sameMembers(await found("tele/#"), published.slice(0, -1))
    assert.deepStrictEqual(await found("$own/+/+"), ["$own/a/SENSOR"])
    assert.deepStrictEqual([await found("tele/+"), await found("tele/a+")], [[], []])
  })

  it("authorizes each request of a stream by the role, and limits the streams", async () => {
    const live = (paths: unknown) => send("POST /dashboard/live", viewer, JSON.stringify(paths))
    for (const wrong of [{}, [], [1], Array(49).fill("status")]) assert.strictEqual((await live(wrong)).status, 400)
    assert.strictEqual((await send("DELETE /dashboard/change?path=keys/viewer", viewer)).status, 403)
    const first = await live(["load", "retained/a%2Fkept", "messages?topic=%23"])
    for (const [index, status] of [200, 403, 403].entries()) {
      await eventually(`response ${index}`, () => first.text().includes(`{"question":${index},"status":${status},`))
    }
    assert.strictEqual((await live(["load"])).status, 503)
    first.socket.destroy()
    await eventually("the slot is free", async () => (await live(["load"])).status === 200)
  })

  it("gives payloads to a viewer only if the setting allows it, and downloads as attachments", async () => {
    const [{ id }] = (await broker.api("GET", "topics/values?topic=a/kept")).values
    const download = `topics/payload?topic=a/kept&id=${id}`
    const reveals = () =>
      Promise.all(
        ["topics/tree?parent=a", "topics/values?topic=a/kept", "retained/a%2Fkept", download].map(async (one) =>
          new RegExp(`secret|${btoa("secret")}`).test(await (await get(`api/v1/${one}`)).text())
        )
      )
    assert.deepStrictEqual(await reveals(), [false, false, false, false])
    fs.writeFileSync(path.join(broker.folder, "emqttd.toml"), `${settings}http.viewer_payloads = true`)
    await broker.api("POST", "reload")
    assert.deepStrictEqual(await reveals(), [true, true, true, true])
    const { headers } = await get(`api/v1/${download}`)
    assert.strictEqual(headers.get("content-type"), "application/octet-stream")
    assert.match(headers.get("content-disposition"), /^attachment/)
  })

  it("opens the test client's WebSocket only for an administrator's own page, and closes it with the login", async () => {
    const login = await send("POST /login", await keyFor("administrator"))
    const [, cookie] = /set-cookie: ([^;]+)/.exec(login.text())!
    const [, token] = /emqttd-token: (\S+)/.exec(login.text())!
    const upgrade = (changed: object, listener = "tcp") =>
      send(`GET /dashboard/mqtt?listener=${listener}`, {
        cookie,
        origin: broker.url,
        connection: "upgrade",
        upgrade: "websocket",
        "sec-websocket-version": 13,
        "sec-websocket-key": btoa("0123456789abcdef"),
        "sec-websocket-protocol": `mqtt, ${token}`,
        ...changed
      })
    assert.strictEqual((await upgrade({ cookie: "" })).status, 401)
    for (const changed of [{ origin: "http://other.example" }, { "sec-websocket-protocol": "mqtt" }, viewer]) {
      assert.strictEqual((await upgrade(changed)).status, 403)
    }
    assert.strictEqual((await upgrade({}, "nothing")).status, 404)
    assert.strictEqual((await send("POST /login", { cookie, origin: broker.url, "emqttd-token": token })).status, 403)

    // A frame with a mask of zeros, and in it the CONNECT of the client "w" without keep alive.
    const connect = Buffer.from("828f00000000100d00044d51545404020000000177", "hex")
    const remote = await upgrade({ "x-forwarded-for": "192.0.2.7" })
    remote.socket.write(connect)
    await eventually(
      "a client of a proxy is not let in as a local one",
      () => remote.text().includes("\x20\x02\x00\x05")
    )
    const local = await upgrade({})
    local.socket.write(connect)
    await eventually("CONNACK", () => local.text().includes("\x20\x02\x00\x00"))
    await broker.api("DELETE", "keys/administrator")
    await eventually("the socket is closed", () => local.socket.destroyed)
  })

  it("names long queues, dropped messages and refused addresses", async () => {
    const away = await broker.connect("sleeper", { properties: { sessionExpiryInterval: 600 } })
    await away.subscribeAsync("q", { qos: 1 })
    await away.endAsync()
    await (await broker.connect("tiny", { properties: { maximumPacketSize: 100 } })).subscribeAsync("q")
    await broker.api("POST", "publish", Array(600).fill({ topic: "q", payload: "x".repeat(200), qos: 1 }))
    await broker.api("POST", "bans", { kind: "client_id", value: "out", reason: "", milliseconds: null })
    await broker.connect("out").catch(() => {})
    for (
      const expected of [
        /queue sleeper 600 messages wait/,
        /dropped tiny .*600 messages/,
        /refused 127.0.0.1 .*ban/
      ]
    ) {
      await eventually(
        String(expected),
        async () =>
          (await broker.api("GET", "attention")).concerns.some(({ kind, message, subject }) =>
            expected.test(`${kind} ${subject} ${message}`)
          )
      )
    }
  })

  it("tests access with the rules in force, and refuses what no client could ask", async () => {
    const ask = (query: string) => get(`api/v1/rules/test?${query}`)
    assert.isTrue((await (await ask("action=subscribe&topic=$SYS/%23")).json()).allowed)
    assert.deepStrictEqual(await (await ask("action=subscribe&topic=$SYS/%23&address=192.0.2.7")).json(), {
      allowed: false,
      by: "default rules:1"
    })
    for (const query of ["publish&topic=%23", "subscribe&topic=a%23", "publish&topic=a&address=x"]) {
      assert.strictEqual((await ask(`action=${query}`)).status, 400)
    }
  })
})

it("a browser that opens http.path without a slash is sent to the page", async (context) => {
  const { stop, url } = await startHttpBroker((all) => ({ ...all, http: { ...all.http, path: "/tools/mqtt" } }))
  context.onTestFinished(stop)
  const response = await fetch(`${url}/tools/mqtt`, { headers: { accept: "text/html" } })
  assert.strictEqual(response.url, `${url}/tools/mqtt/`)
  assert.include(await response.text(), `src="dashboard/page.js"`)
})

it("names a certificate that expires, a broken plugin, a bridge without its remote broker, and a reached limit", async (context) => {
  context.skip(programAt("openssl") === undefined, "openssl not found")
  const remote = net.createServer((socket) => socket.destroy())
  await new Promise((resolve) => remote.listen(0, "127.0.0.1", resolve))
  context.onTestFinished(() => void remote.close())
  const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 20 -subj /CN=test -keyout -"
  const pem = execFileSync("openssl", request.split(" "), { encoding: "utf8", stdio: "pipe" })
  const [key, certificate] = pem.split(/(?=-----BEGIN CERTIFICATE)/)
  const { api, connect, stop } = await startBroker(
    `
listeners.tcp.max_connections = 1
listeners.tls = { address = "127.0.0.1", port = 0, certificate = "certificate", key = "key" }
plugins = { directory = "plugins", on_failure = "pass" }
bridges.cloud = { addresses = ["mqtt://127.0.0.1:${remote.address().port}"], topics = [{ filter = "up" }] }`,
    { key, certificate, "plugins/broken.js": "export default 1" }
  )
  context.onTestFinished(stop)
  const expected = "listeners.tcp.max_connections,cloud,broken,listeners.tls.certificate"
  await eventually(expected, async () => {
    await connect("").catch(() => {})
    return (await api("GET", "attention")).concerns.map(({ subject }) => subject).join().startsWith(expected)
  })
})

it("one worker responds for the topics, routes, rates and load of both", async (context) => {
  skipUnless(context, process.platform === "linux", "workers are tested on Linux")
  const { api, connect, stop } = await startBroker("", {}, ["--workers", "2"])
  context.onTestFinished(stop)
  const clients = []
  await eventually("both workers have clients and count their messages", async () => {
    clients.push(await connect(`c${clients.length}`))
    return new Set((await api("GET", "clients?rates=true")).clients.map(({ node }) => node)).size === 2
  })
  for (const [index, client] of clients.entries()) await client.publishAsync("shared/topic", String(index), { qos: 1 })
  await eventually(
    "the sums are complete",
    async () =>
      (await api("GET", "topics/values?topic=shared/topic")).messages === clients.length &&
      (await api("GET", "load")).clients === clients.length
  )
  assert.deepStrictEqual((await api("GET", "topics/tree?parent=shared")).branches.map(({ topic }) => topic), [
    "shared/topic"
  ])
  for (const client of clients) await client.subscribeAsync("all/#")
  await clients[0].subscribeAsync("one")
  const nodes = (await api("GET", "clients")).clients.map(({ node }) => node)
  assert.deepStrictEqual(
    (await api("GET", "topics")).topics.map(({ node, topic_filter }) => [topic_filter, node]),
    [...[...new Set(nodes)].sort().map((node) => ["all/#", node]), ["one", nodes[0]]]
  )
  await eventually("the busiest client comes first", async () => {
    await clients[0].publishAsync("busy", "", { qos: 1 })
    return (await api("GET", "clients?sort=rate&order=desc&find=127.0.")).clients[0].client_id === "c0"
  })
})
