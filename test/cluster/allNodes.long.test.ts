// One node serves the HTTP API for all, in a cluster of three brokers in this process.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { ApiClient, withHttp } from "./ApiClient.ts"
import { BrokerCluster, type ClusteredBroker, until } from "./BrokerCluster.ts"

let cluster: BrokerCluster
let nodes: ReadonlyArray<ClusteredBroker>
let http: ApiClient
beforeEach(async () => {
  cluster = new BrokerCluster(withHttp)
  nodes = await cluster.start("a", "b", "c")
  http = new ApiClient(nodes[0]!.broker)
})
afterEach(() => cluster.stop())

describe("the HTTP API of a cluster", () => {
  it("adds up figures of all nodes, and ?node= asks one of them", async () => {
    await Promise.all(nodes.map((node) => node.connect(5, { clientId: `on-${node.name}` })))
    const status = await http.call("GET", "/api/v1/status", { role: "viewer" })
    assert.deepInclude(status.body, { node: "a", connections: 3, sessions: 3, missing: [] })
    const each = (status.body.nodes as ReadonlyArray<{ node: string; connections: number }>)
      .map(({ connections, node }) => [node, connections])
    assert.deepStrictEqual(each, [["a", 1], ["b", 1], ["c", 1]])
    const one = await http.call("GET", "/api/v1/status?node=b")
    assert.deepInclude(one.body, { node: "b", connections: 1 })
    const counters = await http.call("GET", "/api/v1/counters")
    assert.strictEqual(counters.body.clients_connected_total, 3)
    assert.notProperty(counters.body, "missing")
    const unknown = await http.call("GET", "/api/v1/status?node=d")
    assert.deepInclude(unknown, { status: 404 })
    assert.match(unknown.body.message, /There is no node d. The cluster has a, b, c./)
    const rules = await http.call("GET", "/api/v1/rules/?node=c")
    assert.deepInclude(rules, { status: 200, body: [] })
  })

  it("lists the clients of all nodes in pages, each client once and in the asked order", async () => {
    const ids = Array.from({ length: 23 }, (_, index) => `c${(index * 7) % 23}`)
    for (const [index, clientId] of ids.entries()) {
      await nodes[index % 5 === 0 ? 0 : 1 + index % 2]!.connect(5, { clientId })
    }
    const listed = async (query: string) => {
      const found: Array<{ client_id: string; node: string; connected_at: number }> = []
      for (let after = "";;) {
        const { body, status } = await http.call("GET", `/api/v1/clients/?limit=5&${query}${after}`)
        assert.deepInclude({ status, ...body }, { status: 200, total: 23, missing: [] })
        found.push(...body.clients)
        if (body.next === null) return found
        assert.strictEqual(body.clients.length, 5)
        after = `&after=${body.next}`
      }
    }
    const all = await listed("")
    assert.deepStrictEqual(all.map(({ client_id }) => client_id), ids.map((_, number) => `c${number}`))
    assert.strictEqual(all.find(({ client_id }) => client_id === ids[0])?.node, "a")
    const latest = await listed("order=desc&sort=connected_at")
    assert.deepStrictEqual(latest.map(({ client_id }) => client_id).sort(), [...ids].sort())
    const times = latest.map(({ connected_at }) => connected_at)
    assert.deepStrictEqual(times, [...times].sort((one, other) => other - one))
    assert.deepInclude(await http.call("GET", "/api/v1/clients/?after=x"), { status: 400 })
  })

  it("reports no node as missing because the asking one has paused", async () => {
    const { apiRequests } = nodes[1]!.broker.clusteredNode!
    const respond = apiRequests.respond.value
    // The pause stops all three nodes. The response follows their next tick.
    apiRequests.respond = {
      value: async (...request) => {
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2_500)
        const { requests } = nodes[0]!.broker.clusteredNode!
        const { tickedAt } = requests
        await until("a tick has seen the pause", () => requests.tickedAt > tickedAt + 2_400)
        return respond(...request)
      }
    }
    assert.deepInclude((await http.call("GET", "/api/v1/clients/")).body, { missing: [] })
  })

  it("disconnects a client on the node that has it, and says so if no node has it", async () => {
    const client = await nodes[2]!.connect(5, { clientId: "m/1" })
    assert.deepInclude(await http.call("DELETE", "/api/v1/clients/m%2F1"), { status: 204, missing: [] })
    await client.receive("disconnect", { reasonCode: 0x98 })
    client.drop()
    await until("the client is gone", () => nodes[2]!.broker.connections === 0)
    const again = await http.call("DELETE", "/api/v1/clients/m%2F1")
    assert.deepInclude(again, { status: 404, body: { _tag: "NotFound", message: "no client m/1 is connected" } })
  })

  it("counts and deletes the sessions that match on all nodes", async () => {
    for (const node of nodes) await node.connect(5, { clientId: `app-${node.name}` })
    await nodes[1]!.connect(5, { clientId: "meter" })
    for (const [isDryRun, sessions] of [[true, 3], [false, 3], [true, 0]]) {
      const { body } = await http.call("DELETE", `/api/v1/sessions?prefix=app-&dry_run=${isDryRun}`)
      assert.deepInclude(body, { dry_run: isDryRun, sessions, missing: [] })
    }
    assert.isDefined(nodes[1]!.broker.sessions.get("meter"))
  })

  it("gives other nodes the principal's role, and passes on no requests of publishers", async () => {
    const refused = await http.call("DELETE", "/api/v1/clients/x?node=b", { role: "viewer" })
    assert.deepInclude(refused, { status: 403 })
    assert.match(refused.body.message, /^key viewer has the role viewer/)
    const publisher = await http.call("GET", "/api/v1/status?node=b", { role: "publisher" })
    assert.deepInclude(publisher, { status: 403 })
    assert.match(publisher.body.message, /Only administrators and viewers can ask another node/)
    assert.deepInclude(await http.call("GET", "/api/v1/status", { role: "publisher" }), { status: 403 })
  })

  it("adds a user once, and disconnects its clients on every node when it is removed with kick", async () => {
    const added = await http.call("POST", "/api/v1/users/", { body: { name: "ann", password: "long enough" } })
    assert.deepInclude(added, { status: 204 })
    await until("the user is everywhere", () => nodes.every(({ broker }) => broker.builtIn.users.size === 1))
    const clients = await Promise.all(nodes.map((node) => node.connect(5, { username: "ann", password: "x" })))
    assert.deepInclude(await http.call("DELETE", "/api/v1/users/ann?kick=true"), { status: 204 })
    for (const client of clients) await client.receive("disconnect", { reasonCode: 0x98 })
    assert.deepInclude(await http.call("DELETE", "/api/v1/users/ann?kick=true"), { status: 404 })
  })

  it("lets the asked node leave the cluster, and no other", async () => {
    assert.deepInclude(await http.call("POST", "/api/v1/cluster/leave", { body: { not_to: [] } }), { status: 204 })
    assert.deepStrictEqual(nodes.map(({ broker }) => broker.clusteredNode?.state), ["left", "member", "member"])
  })

  it("names a node that is dead, and what the others know is still a response", async () => {
    await cluster.kill("c")
    await cluster.sees("a", "c", false)
    await until("c is dead", () => nodes[0]!.broker.clusteredNode?.membership.status("c") === "dead")
    const missing = [{ node: "c", reason: "there is no link to it" }]
    const status = await http.call("GET", "/api/v1/status")
    assert.deepInclude(status, { status: 200, missing })
    assert.deepInclude(status.body, { missing })
    assert.deepInclude(await http.call("GET", "/api/v1/counters"), { status: 200, missing })
    assert.deepInclude(await http.call("DELETE", "/api/v1/clients/nobody"), { status: 404, missing })
    const one = await http.call("GET", "/api/v1/status?node=c")
    assert.deepInclude(one, { status: 503 })
    assert.deepStrictEqual(one.body.missing, missing)
  })
})
