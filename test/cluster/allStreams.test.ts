// Event streams of the HTTP API over all nodes of a cluster: every node sends its events, and the end reaches all of them.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { ApiClient, withHttp } from "./ApiClient.ts"
import { BrokerCluster, type ClusteredBroker, until } from "./BrokerCluster.ts"

let cluster: BrokerCluster
let nodes: ReadonlyArray<ClusteredBroker>
let http: ApiClient
beforeEach(async () => {
  cluster = new BrokerCluster(withHttp)
  nodes = await cluster.start("a", "b")
  http = new ApiClient(nodes[0]!.broker)
})
afterEach(() => cluster.stop())

class Events {
  text = ""
  private readonly reader: ReadableStreamDefaultReader<Uint8Array>

  constructor(response: Response) {
    this.reader = response.body!.getReader()
  }

  async until(pattern: RegExp): Promise<void> {
    while (!pattern.test(this.text)) {
      const { done, value } = await this.reader.read()
      if (done) throw new Error(`ended without ${pattern}: ${this.text}`)
      this.text += new TextDecoder().decode(value)
    }
  }

  close(): Promise<void> {
    return this.reader.cancel()
  }
}

const open = (path: string, role = "administrator") =>
  fetch(http.url + path, { headers: { authorization: `Basic ${btoa(`${role}:secret`)}` } })

describe("a trace over HTTP", () => {
  it("shows the packets of clients on every node, and says when a node is gone", async () => {
    const events = new Events(await open("/api/v1/trace?topic=t/%23"))
    await events.until(/following(.|\n)*following/)
    for (const node of nodes) {
      const client = await node.connect(5, { clientId: `on-${node.name}` })
      await client.publish(`t/${node.name}`, "x", { qos: 1 })
    }
    await events.until(/on-a/)
    await events.until(/on-b/)
    for (const event of events.text.trimEnd().split("\n\n")) assert.match(event, /^(?:\w+: .*\n)*data: \{.*\}$/)
    await cluster.kill("b")
    await events.until(/the trace has ended on b: /)
    await events.close()
  })

  it("of one node comes through another one, and an error is a response", async () => {
    const events = new Events(await open("/api/v1/trace?topic=t&node=b"))
    await events.until(/following/)
    const client = await nodes[1]!.connect(5, { clientId: "on-b" })
    await client.publish("t", "x", { qos: 1 })
    await events.until(/on-b/)
    await events.close()
    await until("the trace has ended on b", () => nodes[1]!.broker.observers.packetSent === null)
    assert.strictEqual((await open("/api/v1/trace")).status, 400)
    assert.strictEqual((await open("/api/v1/trace?topic=t&payload=text", "viewer")).status, 403)
  })
})
