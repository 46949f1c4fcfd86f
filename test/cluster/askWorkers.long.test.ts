// One worker sends requests to the other workers of its node. The brokers run in this process.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { askWorkers } from "../../src/manage/server/OtherNodes.ts"
import type { Counts } from "../../src/manage/node/api.ts"
import { loadApi } from "../support/loadApi.ts"
import { BrokerCluster, until } from "./BrokerCluster.ts"

const workers: { readonly [name: string]: number } = { a: 1, b: 2 }
let cluster: BrokerCluster
afterEach(() => cluster.stop())

describe("askWorkers", () => {
  it("returns the responses of the other workers, and names those that do not run", async () => {
    cluster = new BrokerCluster((settings) => {
      const worker = workers[settings.node.name] ?? 0
      const name = worker === 0 ? "other@test" : `n-${worker}@test`
      return { ...settings, node: { ...settings.node, name, worker, workers: worker === 0 ? 1 : 3 } }
    })
    const [a, b] = [await cluster.startOne("a"), await cluster.startOne("b"), await cluster.startOne("c")]
    const nodes = a.broker.clusteredNode?.otherNodes
    await until("links", () => a.broker.clusteredNode?.links.peers.size === 2)
    await loadApi(b.broker, "/api/v1/counters")
    await b.connect(5)
    const found = await askWorkers<Counts>(nodes, "/api/v1/counters")
    assert.deepStrictEqual(found.responses.map(({ response, node }) => [node, response["packets_received_total"]]), [
      ["n-2@test", b.broker.counters.snapshot()["packets_received_total"]]
    ])
    assert.deepStrictEqual(found.missing, [{ node: "n-3@test", reason: "there is no link to it" }])
    assert.deepStrictEqual(await askWorkers(nodes, "/api/v1/nothing"), {
      responses: [],
      missing: [
        { node: "n-2@test", reason: "there is nothing at /api/v1/nothing. /docs lists all requests." },
        ...found.missing
      ]
    })
  })

  it("asks nobody on a node without workers", async () => {
    cluster = new BrokerCluster()
    const [a] = await cluster.start("a", "b")
    assert.deepStrictEqual(a?.broker.clusteredNode?.otherNodes.members(), ["b"])
    assert.deepStrictEqual(await askWorkers(a?.broker.clusteredNode?.otherNodes, "/api/v1/counters"), {
      responses: [],
      missing: []
    })
  })
})
