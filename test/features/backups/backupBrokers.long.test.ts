// The steps of a backup on the members of a cluster, and who may take them.
import { assert, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import { storedMemberRecord } from "../../../src/store/workers/storedMember.ts"
import { ApiClient, withHttp } from "../../cluster/ApiClient.ts"
import { BrokerCluster, type ClusteredBroker, until } from "../../cluster/BrokerCluster.ts"

const withTwo = async (test: (a: ClusteredBroker, http: ApiClient, cluster: BrokerCluster) => Promise<void>) => {
  const cluster = new BrokerCluster(withHttp)
  try {
    const [a] = await cluster.start("a", "b")
    assert.isDefined(a)
    await test(a, new ApiClient(a.broker), cluster)
  } finally {
    await cluster.stop()
  }
}

describe("a backup of a cluster", () => {
  it("is only for administrators, runs alone, and leaves no file", () =>
    withTwo(async (a, http) => {
      assert.strictEqual((await http.call("POST", "/api/v1/backups", { role: "viewer" })).status, 403)
      const { id, stores } = (await http.call("POST", "/api/v1/backups")).body
      assert.deepStrictEqual(stores, ["a", "b"].map((member) => ({ member, node: member, worker: 1 })))
      assert.match((await http.call("POST", "/api/v1/backups")).body.message, /a: another backup is under way/)
      for (const member of ["a", "b"]) {
        const path = `/api/v1/backups/${id}/stores/${member}`
        assert.strictEqual((await http.call("GET", path, { role: "viewer" })).status, 403)
        let piece = { size: null, bytes: "" }
        while (piece.size === null) piece = (await http.call("GET", path)).body
        assert.match(atob(piece.bytes), /^SQLite format 3/)
      }
      assert.strictEqual((await http.call("DELETE", `/api/v1/backups/${id}`)).status, 204)
      assert.strictEqual((await http.call("GET", `/api/v1/backups/${id}/stores/a`)).status, 404)
      assert.deepStrictEqual(fs.readdirSync(a.folder).filter((name) => name.includes("backup")), [])
    }))

  it("holds the commits back, and lets them go on by itself if the leading member fails", () =>
    withTwo(async (a, http) => {
      const take = (step: string) => http.call("POST", "/api/v1/backups/mine/steps", { body: { step } })
      const client = await a.durable("meter")
      await take("prepare")
      assert.strictEqual((await take("hold")).status, 200)
      // The SUBACK of a durable session waits for a commit. So the hold has ended when it arrives.
      await client.subscribe("commands", 1)
      const late = await take("release")
      assert.deepStrictEqual([late.status, /too slow/.test(late.body.message)], [409, true])
      assert.strictEqual(a.broker.counters.store_failures_total, 0)
    }))

  it("gives a restored node a later epoch than it had, whatever the clock says", () =>
    withTwo(async (a, _, cluster) => {
      const epoch = Date.now() + 3_600_000
      const { key, kind, value } = storedMemberRecord({ name: "a", epoch, since: 0 })
      const { journal } = a.broker.services
      const batch = journal.putRecord(kind, key, value)
      await until("the record is stored", () => journal.committed >= batch)
      await cluster.kill("a")
      assert.isAbove((await cluster.startOne("a")).broker.clusteredNode?.links.self.epoch ?? 0, epoch)
    }))
})
