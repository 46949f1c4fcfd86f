// Every kind of connection obeys [outbound]. Each address leads to a server that the test has started on loopback, and
// the settings deny or allow loopback.
import { afterAll, afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { Record } from "effect"
import { mkdtempSync, rmSync } from "node:fs"
import { createServer as createHttpsServer } from "node:https"
import { createServer, type Server, type Socket } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { catalog } from "../../../src/app/settings/catalog.ts"
import { outbound } from "../../../src/config/sections/outbound.ts"
import { isFileOnly } from "../../../src/config/table.ts"
import { defect } from "../../../src/metrics/generalAlerts.ts"
import type { DialLimits } from "../../../src/base/platform/outbound/addressGuard.ts"
import { fetchTrusting } from "../../../src/base/platform/outbound/fetchTrusting.ts"
import { results, verdictOf, withSink, writeOnce } from "../../features/messageRules/sinks/withSink.ts"
import { withService } from "../../features/messageRules/withService.ts"
import { hurryUntil } from "../../features/alerts/channels/Inbox.ts"
import { adminCall } from "../../support/adminCall.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { confinedSettings, type Values } from "../../support/confinedSettings.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { type InnerBroker, startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"
import { NotifierService } from "../../../src/features/alerts/channels/NotifierService.ts"

const folder = mkdtempSync(join(tmpdir(), "emqttd-out-"))
const socketFile = join(folder, "socket")
let connections = 0
const count = (socket: Socket) => {
  connections++
  socket.destroy()
}
let onPort: Server, onFile: Server
const portOf = (server: Pick<Server, "address">): number => Object(server.address()).port

// Each test has new servers, because a connection can arrive after its broker has stopped.
beforeEach(async () => {
  onPort = createServer(count)
  onFile = createServer(count)
  await new Promise<void>((resolve) => onPort.listen(0, "127.0.0.1", resolve))
  await new Promise<void>((resolve) => onFile.listen(socketFile, resolve))
})
afterEach(() => Promise.all([onPort, onFile].map((server) => new Promise((resolve) => server.close(resolve)))))
afterAll(() => rmSync(folder, { recursive: true, force: true }))

const denying = { "outbound.deny": ["127.0.0.0/8", "::1"] }
const allowing = { "outbound.allow": ["127.0.0.1"], "outbound.unix_sockets": true }
const onlyLoopback: DialLimits = { ...outbound.defaults, allow: ["127.0.0.1"], ownPorts: [] }

const encoded = (json: object) => Buffer.from(JSON.stringify(json)).toString("base64url")
const token = `${encoded({ alg: "RS256", kid: "k" })}.${encoded({ sub: "ann" })}.c2lnbg`

const asLink = (type: string, more: Values = {}) => ({ "authentication.links": [type], ...more })
const toSink = (type: string, template: string) => ({
  "sinks.x.type": type,
  "sinks.x.batch_time": "0s",
  "message_rules.r.sql": `SELECT qos FROM "t"`,
  "message_rules.r.sink": "x",
  "message_rules.r.template": template
})
const bridge = { "bridges.x.topics": [{ filter: "t" }] }
const insert = "INSERT INTO t VALUES (${qos})"
const ldap = asLink("ldap", { "auth_ldap.dn": "uid=%u" })

const mail = { "channels.x.type": "email", "channels.x.from": "a@a.test", "channels.x.to": ["b@a.test"] }

const acme = {
  "acme.domains": ["a.test"],
  "acme.accept_terms": true,
  "acme.http_address": "127.0.0.1",
  "acme.http_port": await freePort()
}

/** HOST stands for the name and port of the server, IP for its address and port, and FILE for its socket file. */
const ways: ReadonlyArray<readonly [key: string, address: string, more: Values]> = [
  ["bridges.x.addresses", "mqtt://HOST", bridge],
  ["bridges.x.addresses", "wss://HOST", bridge],
  ["bridges.x.addresses", "ws://IP", bridge],
  ["sinks.x.url", "http://HOST/", toSink("http", "")],
  ["sinks.x.url", "https://IP/write?db=d", toSink("influx", "m qos=${qos}")],
  ["sinks.x.url", "postgres://u@IP/d", toSink("postgres", insert)],
  ["sinks.x.url", "mysql://u@HOST/d", toSink("mysql", insert)],
  ["sinks.x.url", "redis://HOST", toSink("redis", "SET a ${qos}")],
  ["sinks.x.brokers", "HOST", { ...toSink("kafka", ""), "sinks.x.topic": "t" }],
  ["kafka_sources.x.brokers", "IP", { "kafka_sources.x.topic": "t", "kafka_sources.x.publish_topic": "t" }],
  ["auth_http.auth_req", "http://HOST/", asLink("http")],
  ["auth_http.acl_req", "http://HOST/", { "authorization.sources": "http" }],
  ["auth_jwt.jwks_url", "https://HOST/", asLink("jwt")],
  ["auth_jwt.issuer", "https://HOST/", asLink("jwt")],
  ["jwt_issuers.x.jwks_url", "https://HOST/", asLink("jwt", { "jwt_issuers.x.issuer": ["x"] })],
  ["sso.issuer", "https://HOST/", { "sso.audience": "api", "sso.api_clients": ["program"] }],
  ["auth_postgres.url", "postgres://u@HOST/d", asLink("postgres")],
  ["auth_mysql.url", "mysql://u@HOST/d", asLink("mysql")],
  ["auth_mysql.url", "mysql://u@localhost/d?socket=FILE", asLink("mysql")],
  ["auth_redis.url", "rediss://HOST", asLink("redis")],
  ["auth_redis.url", "redis://localhost?socket=FILE", asLink("redis")],
  ["auth_ldap.url", "ldap://HOST", ldap],
  ["auth_ldap.url", "ldaps://HOST", ldap],
  ["auth_ldap.url", "ldapi://FILE", ldap],
  ["acme.directory", "https://HOST/", acme],
  ["channels.x.url", "http://HOST/", { "channels.x.type": "webhook" }],
  ["channels.x.url", "https://IP/topic", { "channels.x.type": "ntfy" }],
  ["channels.x.url", "smtp://HOST", mail],
  ["channels.x.url", "smtps://IP", mail],
  ["alerts.heartbeat_url", "http://HOST/", { "alerts.heartbeat_interval": "1s" }]
]

it("the list has each table with an address", () => {
  const withAddress = Record.toEntries(catalog.sections).filter(([, section]) =>
    Object.values(section.fields).some((one) => one.codec.use?.kind === "dial" && !isFileOnly(section, one))
  )
  assert.sameMembers([...new Set(ways.map(([key]) => key.split(".")[0]))], withAddress.map(([table]) => table))
})

/** A client logs in and publishes, and an alert begins. That makes each kind of table connect. */
const withUse = async (stored: Values, fixed: Values, run: (inner: InnerBroker) => Promise<void>) => {
  const inner = await startInnerBrokerWithoutStore(({ http, listeners, log, node }) => ({
    ...confinedSettings(stored, fixed),
    ...{ listeners, log, node },
    http: { ...http, enabled: "sso.issuer" in stored, address: "127.0.0.1", port: 0 }
  }))
  try {
    const client = await inner.open(5)
    client.sendConnect({ clientId: "c", username: "ann", password: Buffer.from(token) })
    client.send({ cmd: "publish", topic: "t", payload: "", qos: 0, dup: false, retain: false })
    if (inner.broker.currentSettings.channels.length > 0) {
      inner.broker.services.log.alerts.report(defect, "part", "a crash")
      await hurryUntil(
        "an attempt",
        () => (inner.broker.extensions.get(NotifierService)?.list()[0]?.failed ?? 0) > 0,
        inner
      )
    }
    await run(inner)
  } finally {
    await inner.stop()
  }
}

const untilRefusal = ({ lines }: InnerBroker) =>
  eventually("the log names the setting", () => lines.some((line) => /outbound\.(?:deny|unix_sockets)/.test(line)))

describe.each(ways)("%s = %s", (key, address, more) => {
  const stored = () => ({
    ...more,
    [key]: address.replace("HOST", `localhost:${portOf(onPort)}`).replace("IP", `127.0.0.1:${portOf(onPort)}`)
      .replace("FILE", encodeURIComponent(socketFile))
  })

  it("connects only if [outbound] allows the resolved address", async () => {
    connections = 0
    await withUse(stored(), denying, untilRefusal)
    assert.strictEqual(connections, 0)
    await withUse(stored(), allowing, () => eventually("it connects", () => connections > 0))
  })
})

it("an address of the settings file has no limits", () => {
  connections = 0
  const fixed = { ...denying, ...bridge, "bridges.x.addresses": [`mqtt://127.0.0.1:${portOf(onPort)}`] }
  return withUse({ "bridges.x.keep_alive": "10s" }, fixed, () => eventually("it connects", () => connections > 0))
})

it("ctl bridges start and ctl cluster join obey the lists", () => {
  connections = 0
  return withUse({}, { ...denying, "cluster.listen": "127.0.0.1:0" }, async (inner) => {
    const [byAddress, byName] = ["127.0.0.1", "localhost"].map((host) => `${host}:${portOf(onPort)}`)
    const refused = [
      await adminCall(inner, "POST", "/api/v1/bridges/", { node: byAddress, topic: "t" }),
      await adminCall(inner, "POST", "/api/v1/cluster/join", { address: byAddress }),
      await adminCall(inner, "POST", "/api/v1/cluster/join", { address: byName })
    ]
    for (const { body } of refused) assert.include(body.message, "outbound.deny")
    await adminCall(inner, "POST", "/api/v1/bridges/", { node: byName, topic: "t" })
    await eventually("the bridge is refused", () => inner.lines.some((line) => /^bridge.*outbound\.deny/.test(line)))
    assert.strictEqual(connections, 0)
  })
})

describe("HTTP with limits", () => {
  it("follows no redirect", () => {
    connections = 0
    const location = `http://127.0.0.1:${portOf(onPort)}/`
    return withService((_, response) => response.writeHead(307, { location }).end(), async (url) => {
      assert.strictEqual(verdictOf(await writeOnce({ type: "http", url, dialLimits: onlyLoopback }, "", {})), "setting")
      assert.strictEqual(connections, 0)
    })
  })

  it("sends bodies and headers unchanged, and keeps its connection", () => {
    const ports = new Set<number | undefined>()
    return withService((_, response) => {
      ports.add(response.socket?.remotePort)
      response.end("thanks")
    }, (url, seen) =>
      withSink({ type: "http", url: `${url}/a?b=c`, dialLimits: onlyLoopback }, "", async (write) => {
        assert.isUndefined(await write(results({ text: "ü€" }, { n: 1 }, { n: 2 })))
        assert.deepStrictEqual(seen.map(({ body }) => body), [`{"text":"ü€"}`, `{"n":1}`, `{"n":2}`])
        assert.include(seen[0]?.headers, { "content-type": "application/json", "content-length": "16" })
        assert.strictEqual(seen[0]?.url, "/a?b=c")
        assert.strictEqual(ports.size, 1)
      }))
  })

  it("gives up if the service does not respond", () =>
    withService(() => {}, async (url) => {
      const failure = await writeOnce({ type: "http", url, timeoutMillis: 50, dialLimits: onlyLoopback }, "", {})
      assert.strictEqual(verdictOf(failure), "passing")
    }))

  it.skipIf(opensslMissing)("checks the certificate of the service, and shows its own", async () => {
    const text = (name: string) => certificates().text(name)
    const options = { cert: text("server.crt"), key: text("server.key"), ca: text("ca.crt"), requestCert: true }
    const server = createHttpsServer(options, (_, response) => response.end("x".repeat(200_000)))
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
    const ask = async (ca: string | undefined) => {
      const own = { cert: text("client.crt"), key: text("client.key") }
      const client = fetchTrusting({ dialLimits: onlyLoopback, ca, own })
      const response = client.fetch(`https://localhost:${portOf(server)}/`)
      return response.then(async (whole) => (await whole.text()).length, () => "refused").finally(client.close)
    }
    try {
      assert.deepStrictEqual([await ask(text("ca.crt")), await ask(undefined)], [200_000, "refused"])
    } finally {
      server.close()
    }
  })
})
