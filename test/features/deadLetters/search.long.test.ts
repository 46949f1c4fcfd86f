// The search that says where a message is.
import { describe, expect, it, onTestFinished } from "vitest"
import { WorkerNode } from "../../cli/WorkerNode.ts"
import { adminCall } from "../../support/adminCall.ts"
import { skipUnless } from "../../support/applicable.ts"
import { basic } from "../../support/httpBroker.ts"
import { addTenant, loginOf } from "../tenants/support.ts"
import { ctl, messagesOf, missByCleanStart, publishAll, receiver, sleeper, start, startCluster } from "./support.ts"

const path = "/api/v1/message-search"
const history = `streams.history.filters = ["t/#"]`

const asOperator = (node) => (query: string) => adminCall(node, "GET", `${path}?${query}`)

const withKey = ({ url }, headers) => async (query: string) => {
  const response = await fetch(`${url}${path}?${query}`, { headers })
  return { status: response.status, body: await response.json() }
}

const pagesOf = async (get, fields = {}) => {
  const pages = []
  do {
    const after = pages.length === 0 ? {} : { after: pages.at(-1).next }
    const { body, status } = await get(`${new URLSearchParams({ filter: "t/#", ...fields, ...after })}`)
    expect(status, body?.message).toBe(200)
    pages.push(body)
  } while (pages.at(-1).next !== null)
  return pages
}

const placeOf = ({ kind, node, place, reason, receiver, state, stream, topic }) =>
  [topic, place, kind, receiver, stream, state, reason, node].filter(Boolean).join(" ")

const search = async (get, fields = {}) => {
  const pages = await pagesOf(get, fields)
  const messages = pages.flatMap(({ messages }) => messages)
  return {
    messages,
    places: messages.map(placeOf).toSorted(),
    searched: pages.flatMap(({ searched }) => searched),
    notes: pages.flatMap(({ not_searched }) => not_searched).join("\n"),
    missing: pages.flatMap(({ missing }) => missing).map(({ node }) => node)
  }
}

const find = (node, fields = {}) => search(asOperator(node), fields)

describe("the search for messages", () => {
  it("finds a message in each place, and shows no payload", async () => {
    const node = await start(history)
    await sleeper(node, { clientId: "away" })
    await sleeper(node, { clientId: "worker", filter: "$share/g/t/#" })
    const slow = await receiver(node, { clientId: "slow" })
    const entry = await missByCleanStart(node, ["hidden"], {}, { qos: 2 })
    await slow.receivePublishes(1)

    const { messages, notes, places, searched } = await find(node)
    expect(places).toEqual([
      "t/1 dead_letters client ingest clean_start",
      "t/1 queue client away waiting",
      "t/1 queue client slow in_flight",
      "t/1 queue group $share/g/t/# waiting",
      "t/1 stream history"
    ])
    expect(searched).toEqual(["stored queues", "dead letters", "stream history"])
    expect(notes).not.toContain("no trace")
    for (const one of messages) expect(one).toMatchObject({ publisher: "sensor", payload_bytes: 6 })
    expect(JSON.stringify(messages)).not.toContain("hidden")
    const [{ id, received_at }] = await messagesOf(node, entry.id)
    const letter = messages.find(({ place }) => place === "dead_letters")
    expect(letter).toMatchObject({ entry: entry.id, id, received_at: expect.closeTo(received_at, -3) })
    expect((await search(withKey(node, node.as.viewer))).places).toEqual(places)
  })

  it("shows a message with QoS 1 as in flight, and not at all after its acknowledgement", async () => {
    const node = await start()
    const client = await receiver(node)
    await publishAll(node, ["1"])
    const [packet] = await client.receivePublishes(1)
    expect((await find(node)).places).toEqual(["t/1 queue client ingest in_flight"])
    await client.acknowledge(packet)
    await client.expectNothing()
    const { notes, places } = await find(node)
    expect(places).toEqual([])
    expect(notes).toContain("No stream keeps these topics")
  })

  it("finds the queue of a bridge", async () => {
    const { port } = (await start()).broker.addresses[0]
    const node = await start(`[bridges.cloud]
addresses = ["mqtt://127.0.0.1:${port}"]
username = "ann"
password = "wrong"
topics = [{ filter = "t/#" }]`)
    await publishAll(node, ["1"])
    expect((await find(node)).places).toEqual(["t/1 queue bridge cloud waiting"])
  })

  it("selects by topic, publisher and time in each place", async () => {
    const node = await start(history)
    await sleeper(node, { clientId: "away" })
    await missByCleanStart(node, ["1"])
    const count = async (fields) => (await find(node, fields)).messages.length
    expect(await count({ filter: "+/1", publisher: "sensor", since: "1d", until: "2999-01-01" })).toBe(3)
    for (const fields of [{ filter: "t/2" }, { publisher: "other" }, { until: "1d" }, { since: "2999-01-01" }]) {
      expect(await count(fields), JSON.stringify(fields)).toBe(0)
    }
    expect((await find(node, { filter: "#" })).notes).toContain("topics of the filter that no stream keeps")
  })

  it("gives each row once over several pages", async () => {
    const node = await start(history)
    const payloads = Array.from({ length: 300 }, (_, index) => "x".repeat(index + 1))
    await sleeper(node, { clientId: "away" })
    await missByCleanStart(node, payloads)
    const pages = await pagesOf(asOperator(node), { limit: "280" })
    expect(Math.max(...pages.map(({ messages }) => messages.length))).toBeLessThanOrEqual(280)
    expect(pages[0].searched).toEqual([])
    const byPlace = Map.groupBy(pages.flatMap(({ messages }) => messages), ({ place }) => place)
    expect(byPlace.size).toBe(3)
    for (const rows of byPlace.values()) {
      expect(rows.map(({ payload_bytes }) => payload_bytes)).toEqual(payloads.map(({ length }) => length))
    }
  })

  it("covers all nodes from any node, also after a restart, and names a missing node", async () => {
    const [cluster, a, b] = await startCluster("a", "b", "c")
    await sleeper(a, { clientId: "away" })
    await cluster.settled()
    await missByCleanStart(b, ["1", "2"])
    const expected = ["t/1 dead_letters client ingest clean_start b", "t/1 queue client away waiting a"]
      .flatMap((row) => [row, row])
    for (const node of cluster.nodes.values()) expect((await find(node, { limit: "1" })).places).toEqual(expected)

    await cluster.kill("b")
    const { missing, notes } = await find(a)
    expect(missing).toEqual(["b"])
    expect(notes).toContain("Queues and dead letters on the node b")
    await cluster.start("b")
    expect((await find(a)).places).toEqual(expected)
  })

  it("covers all workers, and reads a stream once", async (context) => {
    skipUnless(context, process.platform === "linux", "workers are tested on Linux")
    const node = await WorkerNode.start("--set", "streams.history.filters=t/#")
    onTestFinished(() => node.close())
    const clients = await node.spread((clientId) => node.durable(clientId))
    const sensor = await node.connect("sensor")
    for (const [index, client] of clients.entries()) {
      await client.subscribe(`t/${index}`, 1)
      await sensor.publish(`t/${index}`, "1", { qos: 1 })
      await client.receivePublishes(1)
    }
    const { messages } = JSON.parse((await node.ctlInProcess("dead-letters", "find", "t/#", "--json")).stdout)
    expect(messages.map(({ place, topic }) => `${topic} ${place}`).toSorted())
      .toEqual(clients.flatMap((_, index) => [`t/${index} queue`, `t/${index} stream`]).toSorted())
    expect(new Set(messages.flatMap(({ node }) => node ?? [])).size).toBeGreaterThan(1)
  })

  it("shows a tenant only its own receivers, topics and history", async () => {
    const node = await start(
      `streams.own = { filters = ["t/#"], per_tenant = true }\nstreams.all.filters = ["tenants/#"]`
    )
    for (const tenant of ["acme", "rival"]) await addTenant(node, tenant, ["dev"])
    const ann = { username: "ann", password: Buffer.from("secret") }
    const service = await node.connect(5, { clientId: "sensor", ...ann })
    await sleeper(node, { clientId: "service", ...ann, filter: "tenants/acme/t/#" })
    await sleeper(node, { clientId: "service-worker", ...ann, filter: "$share/theirs/tenants/acme/t/#" })
    for (const tenant of ["acme", "rival"]) {
      const login = loginOf(tenant, "dev")
      await sleeper(node, { clientId: `${tenant}-worker`, filter: "$share/g/t/#", ...login })
      await sleeper(node, { clientId: `${tenant}-away`, ...login })
      await sleeper(node, { clientId: `${tenant}-clean`, ...login })
      await service.publish(`tenants/${tenant}/t/1`, "1", { qos: 1 })
      await sleeper(node, { clientId: `${tenant}-clean`, clean: true, ...login })
    }
    const { body } = await adminCall(node, "POST", "/api/v1/keys", { name: "admin", tenant: "acme" })
    const asTenant = withKey(node, basic(`${body.key.name}:${body.secret}`))

    const own = await search(asTenant, { filter: "#" })
    expect(own.places).toEqual([
      "t/1 dead_letters client acme-clean clean_start",
      "t/1 queue client acme-away waiting",
      "t/1 queue group $share/g/t/# waiting",
      "t/1 stream own"
    ])
    expect(JSON.stringify(own)).not.toMatch(/sensor|service|rival|stream all|tenants\//)
    expect((await search(asTenant, { publisher: "sensor" })).places).toEqual([])
    expect((await asTenant("filter=t/1&tenant=rival")).status).toBe(404)

    expect((await find(node, { filter: "#" })).notes).toContain("The stream own, which has a part for each tenant")
    const { places } = await find(node, { filter: "#", tenant: "rival" })
    expect(places.map((row) => row.replace("tenants/rival/t/1 ", ""))).toEqual([
      "dead_letters client rival-clean clean_start",
      "queue client rival-away waiting",
      "queue group $share/g/tenants/rival/t/# waiting",
      "stream all",
      "stream own"
    ])
  })

  it("refuses bad input", async () => {
    const node = await start()
    const queries = ["since=soon", "since=1h&until=2h", "after=x", "after=e30", "local=true&after=x", "limit=0"]
    for (const query of ["", "filter=a/%23/b", ...queries.map((one) => `filter=t&${one}`)]) {
      expect((await asOperator(node)(query)).status, query).toBe(400)
    }
    for (const args of [[], ["a/#/b"], ["t", "--since", "soon"], ["t", "--until", "5"], ["t", "--limit", "0"]]) {
      expect((await ctl(node, "find", ...args)).code, args.join(" ")).toBe(2)
    }
  })

  it("prints the places, and what it has not searched", async () => {
    const node = await start(history)
    await sleeper(node, { clientId: "away" })
    const { id } = await missByCleanStart(node, ["21.5"])
    const { stdout } = await ctl(node, "find", "t/#", "--client", "sensor", "--since", "1d")
    expect(stdout).toMatch(/Z +t\/1 +sensor +4 bytes +queue of client away: waiting\n/)
    expect(stdout).toContain(`in ${id} for client ingest: clean start\n`)
    expect(stdout).toContain("searched to the end: stored queues, dead letters, stream history\nnot searched:\n")

    const first = (await ctl(node, "find", "t/#", "--limit", "2")).stdout
    expect(first).toContain("stopped at its limit of 2 rows")
    const rest = await ctl(node, "find", "t/#", "--after", /--after (\S+)/.exec(first)[1], "--json")
    expect(JSON.parse(rest.stdout).messages.map(placeOf)).toEqual(["t/1 stream history"])
    expect((await ctl(node, "find", "other")).stdout).toMatch(/^no message found\n[^]*leaves no trace/)
  })
})
