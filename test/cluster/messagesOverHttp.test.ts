// Publishing and receiving over HTTP in a cluster: one node gives and takes the messages of all.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { ApiClient, withHttp } from "./ApiClient.ts"
import { BrokerCluster, type ClusteredBroker } from "./BrokerCluster.ts"

let cluster: BrokerCluster
let a: ClusteredBroker
let b: ClusteredBroker
let http: ApiClient
beforeEach(async () => {
  cluster = new BrokerCluster(withHttp)
  const [first, second] = await cluster.start("a", "b")
  a = first!
  b = second!
  http = new ApiClient(a.broker)
})
afterEach(() => cluster.stop())

describe("messages over HTTP in a cluster", () => {
  it("a stream on one node has the messages that clients publish on another", async () => {
    const headers = { accept: "application/x-ndjson", authorization: `Basic ${btoa("administrator:secret")}` }
    const response = await fetch(`${http.url}/api/v1/messages?topic=t/%23`, { headers })
    await cluster.settled()
    for (const node of [b, a]) {
      const client = await node.connect(5, { clientId: node.name })
      await client.publish(`t/${node.name}`, "x", { qos: 1 })
    }
    const reader = response.body!.getReader()
    let text = ""
    while (!text.includes("t/a") || !text.includes("t/b")) {
      const { done, value } = await reader.read()
      assert.isFalse(done, text)
      text += new TextDecoder().decode(value)
    }
    await reader.cancel()
  })

  it("a message reaches the subscribers of another node, and is accepted when that node has it", async () => {
    const subscriber = await b.durable("s")
    await subscriber.subscribe("q", 1)
    await cluster.settled()
    const body = { topic: "q", payload: "x", qos: 1 }
    const { body: response, status } = await http.call("POST", "/api/v1/publish", { body })
    assert.deepStrictEqual([status, response.receivers], [200, 1])
    assert.strictEqual(b.broker.sessions.get("s")?.pending, 1)
    await subscriber.acknowledge(await subscriber.receive("publish", { payload: "x" }))
  })
})
