// What fleet pages, abuse scripts and exporters call: clients, bans, nodes and rates, with the requests and responses
// of EMQX.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { nodeNames } from "../../../../src/features/compat/emqxApi/nodeNames.ts"
import { messageRates } from "../../../../src/features/compat/emqxApi/nodes.ts"
import { TestServer } from "../../../access/http/TestServer.ts"
import { ApiClient, withHttp } from "../../../cluster/ApiClient.ts"
import { BrokerCluster } from "../../../cluster/BrokerCluster.ts"
import { needs } from "../../../support/applicable.ts"
import { type CurlBroker, startCurlBroker } from "./curlBroker.ts"

const odd = "Gerät/1 ?#"

describe("EMQX's calls for clients, bans and nodes", needs("curl"), () => {
  let broker: CurlBroker
  let admin = ""
  beforeAll(async () => {
    broker = await startCurlBroker()
    admin = await broker.key("ops")
  })
  afterAll(() => broker.stop())

  const call = (path: string, ...args: ReadonlyArray<string>) => broker.curl(`/api/v5${path}`, "-u", admin, ...args)
  const remove = (path: string) => call(path, "-X", "DELETE")
  const post = (path: string, body: unknown) =>
    call(path, "-H", "Content-Type: application/json", "-d", JSON.stringify(body))

  it("lists connected clients with the fields that HTTP clients read, in pages and with filters", async () => {
    const clients = []
    for (const [clientId, username] of [["l1", "ann"], ["l2", "ann"], ["l3", "bob"]] as const) {
      clients.push(await broker.connect(5, { clientId, username, keepalive: 33 }))
    }
    const { json } = await call("/clients?page=1&limit=2&conn_state=connected&username=ann&like_clientid=l")
    assert.deepStrictEqual(json.meta, { page: 1, limit: 2, count: 2, hasnext: false })
    const [first] = json.data
    assert.deepInclude(first, {
      clientid: "l1",
      username: "ann",
      connected: true,
      ip_address: "127.0.0.1",
      node: "emqttd@127.0.0.1",
      proto_ver: 5,
      keepalive: 33
    })
    assert.isAbove(first.port, 0)
    assert.isFalse(Number.isNaN(Date.parse(first.connected_at)))
    const second = (await call("/clients?page=2&limit=2&like_clientid=l")).json
    assert.deepStrictEqual(second.data.map(({ clientid }: { clientid: string }) => clientid), ["l3"])
    const both = (await call("/clients?clientid=l3&clientid=nobody&clientid=l1")).json
    assert.deepStrictEqual(both.data.map(({ clientid }: { clientid: string }) => clientid), ["l3", "l1"])
    for (const refused of ["conn_state=idle", "gte_created_at=1", "page=0", "like_clientid=a&like_clientid=b"]) {
      assert.strictEqual((await call(`/clients?${refused}`)).status, 400, refused)
    }
    for (const client of clients) await client.disconnect()
  })

  it("shows and disconnects one client; its name is percent-encoded", async () => {
    const client = await broker.connect(5, { clientId: odd, properties: { sessionExpiryInterval: 60 } })
    const path = `/clients/${encodeURIComponent(odd)}`
    assert.deepInclude((await call(path)).json, { clientid: odd, connected: true, expiry_interval: 60 })
    assert.strictEqual((await remove(`${path}/authorization/cache`)).status, 204)
    assert.strictEqual((await remove(path)).status, 204)
    await client.receive("disconnect", { reasonCode: 0x98 })
    await client.expectClosed()
    assert.deepInclude((await call(path)).json, { clientid: odd, connected: false, ip_address: null })
    const gone = await remove("/clients/nobody")
    assert.deepStrictEqual([gone.status, gone.json.code], [404, "CLIENTID_NOT_FOUND"])
    assert.isTrue(
      broker.lines.some((line) =>
        line.startsWith("client disconnected by the administrator") && line.includes('"by":"key ops"')
      )
    )
  })

  it("bans a client once, until a time, and lifts the ban", async () => {
    const ban = { as: "clientid", who: odd, reason: "spam", until: "2100-01-01T01:00:00+01:00" }
    const added = await post("/banned", ban)
    assert.strictEqual(added.status, 200)
    assert.deepInclude(added.json, { ...ban, by: "key ops", until: "2100-01-01T00:00:00Z" })
    const again = await post("/banned", ban)
    assert.deepStrictEqual([again.status, again.json.code], [400, "ALREADY_EXISTS"])
    assert.deepStrictEqual((await call("/banned")).json.data, [added.json])
    const client = await broker.open(5)
    client.sendConnect({ clientId: odd })
    await client.receive("connack", { reasonCode: 0x8a })
    await client.expectClosed()
    const path = `/banned/clientid/${encodeURIComponent(odd)}`
    assert.deepStrictEqual([(await remove(path)).status, (await remove(path)).status], [204, 404])
    assert.strictEqual((await post("/banned", { as: "peerhost_net", who: "10.9.0.0/16" })).json.until, "infinity")
    assert.strictEqual((await remove("/banned/peerhost_net/10.9.0.0%2F16")).status, 204)
    for (const wrong of [{ as: "clientid_re", who: "^a" }, { as: "peerhost", who: "x" }, { ...ban, until: "soon" }]) {
      assert.strictEqual((await post("/banned", wrong)).status, 400, JSON.stringify(wrong))
    }
  })

  it("nodes and the present load", async () => {
    const [node] = (await call("/nodes")).json
    assert.deepInclude(node, { node: "emqttd@127.0.0.1", node_status: "running", role: "core" })
    assert.match(node.memory_used, /^\d+\.\d\d[KMG]$/)
    assert.strictEqual((await call("/nodes/emqttd@127.0.0.1")).json.version, node.version)
    assert.strictEqual((await call("/nodes/other")).status, 404)
    const client = await broker.connect(5)
    await client.subscribe("m/#")
    const { json } = await call("/monitor_current")
    assert.deepInclude(json, { live_connections: 1, subscriptions: 1, topics: 1 })
    assert.containsAllKeys(json, ["connections", "received_msg_rate", "sent_msg_rate", "dropped_msg_rate"])
    await client.disconnect()
  })

  it("names an endpoint of /api/v1 that exists for those that are not supported", async () => {
    for (
      const path of [
        "api_key",
        "cluster",
        "listeners",
        "metrics",
        "stats",
        "authentication",
        "authorization",
        "mqtt/retainer",
        "topics"
      ]
    ) {
      const { json, status } = await call(`/${path}`)
      assert.strictEqual(status, 404, path)
      const near = / (\/api\/v1\/\S*)\.$/.exec(json.message)?.[1] ?? ""
      const found = await broker.curl(near, "-u", admin)
      // A node in no cluster refuses to respond for one.
      assert.include([200, 409], found.status, `${path}: ${near}`)
    }
  })
})

it("the rates are those between two questions, and questions in quick succession share their start", () => {
  const counters = (received: number) => ({
    messages_received_qos0_total: received,
    messages_received_qos1_total: received
  })
  const rates = messageRates(100_000)
  const at = (now: number, received: number) => rates(counters(received), now).received_msg_rate
  // 2 × 500 messages in the 100 seconds since the start of the broker.
  assert.strictEqual(at(1_000_000, 500), 10)
  assert.strictEqual(at(1_010_000, 1_000), 100)
  assert.strictEqual(at(1_012_000, 1_600), 183)
  assert.strictEqual(at(1_020_000, 1_000), 0)
})

it("the workers of a node have the name of the node, and nodes with similar names keep theirs", () => {
  const nameOf = (workers: ReadonlyArray<string>) =>
    nodeNames(
      { clusteredNode: { otherNodes: { self: "m-1@h", workers } } } as unknown as Parameters<typeof nodeNames>[0]
    )
  assert.deepStrictEqual(["m-1@h", "m-2@h", "m-3@h"].map(nameOf(["m-2@h"])), ["m@h", "m@h", "m-3@h"])
  assert.deepStrictEqual(["m-1@h", "m-2@h"].map(nameOf([])), ["m-1@h", "m-2@h"])
})

it("one node shows and disconnects the clients of all", async () => {
  const cluster = new BrokerCluster(withHttp)
  try {
    const [a, b] = await cluster.start("a", "b")
    const http = new ApiClient(a!.broker)
    await a!.connect(5, { clientId: "on/a" })
    const client = await b!.connect(5, { clientId: "on/b" })
    const { body } = await http.call("GET", "/api/v5/clients?limit=1&page=2")
    assert.deepStrictEqual(body.data.map((one: { clientid: string; node: string }) => [one.clientid, one.node]), [[
      "on/b",
      "b"
    ]])
    assert.deepInclude(body.meta, { count: 2, hasnext: false })
    assert.deepInclude((await http.call("GET", "/api/v5/clients/on%2Fb")).body, { node: "b", connected: true })
    await client.subscribe("t/+")
    const [subscription] = (await http.call("GET", "/api/v5/subscriptions?match_topic=t/%23&node=b")).body.data
    assert.deepInclude(subscription, { node: "b", clientid: "on/b", topic: "t/+" })
    assert.deepStrictEqual((await http.call("GET", "/api/v5/clients?clientid=on%2Fb&node=a")).body.data, [])
    const stats = async (mode: string) => (await fetch(`${http.url}/api/v5/prometheus/stats?mode=${mode}`)).text()
    assert.include(await stats("node"), "\nemqx_live_connections_count 1\n")
    assert.include(await stats("all_nodes_aggregated"), "\nemqx_cluster_sessions_count 2\n")
    assert.include(await stats("all_nodes_unaggregated"), `\nemqx_subscriptions_count{node="b"} 1\n`)
    assert.strictEqual((await http.call("DELETE", "/api/v5/clients/on%2Fb")).status, 204)
    await client.receive("disconnect", { reasonCode: 0x98 })
    const nodes = (await http.call("GET", "/api/v5/nodes")).body
    assert.deepStrictEqual(nodes.map(({ node }: { node: string }) => node), ["a", "b"])
  } finally {
    await cluster.stop()
  }
})

it("a client's node forgets the responses about access rules", async () => {
  const scope = Scope.makeUnsafe()
  const service = await Effect.runPromise(Effect.provideService(TestServer.start(), Scope.Scope, scope))
  const cluster = new BrokerCluster((settings) => ({
    ...withHttp(settings),
    auth_http: { ...settings.auth_http, aclReq: `${service.url}/acl` },
    authorization: { ...settings.authorization, sources: [{ type: "http", path: "" }] }
  }))
  try {
    const [a, b] = await cluster.start("a", "b")
    const client = await b!.connect(5, { clientId: "on/b" })
    const publish = async (messageId: number) => {
      client.send({ cmd: "publish", topic: "t", payload: "", qos: 1, dup: false, retain: false, messageId })
      return (await client.receive("puback", { messageId })).reasonCode ?? 0
    }
    assert.notStrictEqual(await publish(1), 0x87)
    service.reply = () => ({ status: 403 })
    assert.notStrictEqual(await publish(2), 0x87)
    const path = "/api/v5/clients/on%2Fb/authorization/cache"
    assert.strictEqual((await new ApiClient(a!.broker).call("DELETE", path)).status, 204)
    assert.strictEqual(await publish(3), 0x87)
  } finally {
    await cluster.stop()
    await Effect.runPromise(Scope.close(scope, Exit.void))
  }
})
