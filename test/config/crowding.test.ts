import { assert, describe, it } from "@effect/vitest"
import { availableParallelism } from "node:os"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { PeerRequests } from "../../src/cluster/requests/PeerRequests.ts"
import { Resync } from "../../src/cluster/sessions/reconcile/ClusterReconciler.ts"
import { slowdownOf, tickMillisAt } from "../../src/config/crowding.ts"
import { workerSettings } from "../../src/config/workerSettings.ts"

const worker = (workers: number, cluster = {}) =>
  workerSettings({
    ...defaultSettings,
    node: { ...defaultSettings.node, workers, worker: 1 },
    cluster: { ...defaultSettings.cluster, ...cluster }
  })

describe("workers that share their cores", () => {
  it.each([[2, 1, 100], [11, 1, 100], [12, 2, 200], [27, 4, 400], [53, 8, 500]])(
    "%i on two cores are %i times as slow, and tick every %i ms",
    (workers, slowdown, millis) => {
      assert.strictEqual(slowdownOf(worker(workers), 2), slowdown)
      assert.strictEqual(tickMillisAt(slowdown), millis)
    }
  )

  it.each([
    { listen: "10.0.0.1:4370" },
    { peers: ["10.0.0.2"] },
    { peers: ["unix:/run/other.sock"] },
    { discovery: "dns:brokers" }
  ])("keep their pace beside other nodes: %o", (cluster) => {
    assert.strictEqual(slowdownOf(worker(53, cluster), 2), 1)
  })

  it("wait longer for each other", () => {
    const { cluster, overload } = worker(24 * availableParallelism())
    assert.include(cluster, { probeTimeoutMillis: 4_000, claimTimeoutMillis: 40_000, connectTimeoutMillis: 40_000 })
    assert.strictEqual(overload.maxEventLoopLagMillis, 8_000)
    assert.strictEqual(cluster.heartbeatIntervalMillis, 16_000)
    assert.strictEqual(worker(2).cluster.probeTimeoutMillis, 500)
  })

  it.each([[1, 1_500], [8, 12_000]])("with a slowdown of %i, %i ms without a tick are a pause", (slowdown, millis) => {
    let now = 0
    const bus = { peers: new Map([["b", { name: "b", version: 2 }]]), send: () => true }
    const requests = new PeerRequests({ bus, now: () => now })
    const absences = { absent: new Set(), missesMembers: false }
    const resync = new Resync({ bus, requests, absences, slowdown, now: () => now })
    resync.tick(now)
    resync.end()
    now = millis - 1
    assert.isFalse(resync.isOpen)
    now = millis
    assert.isTrue(resync.isOpen)
  })
})
