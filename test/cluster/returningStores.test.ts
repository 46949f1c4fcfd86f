// Decisions about returning and absent members that need a former release, or too many coincidences for a scenario.
import { expect, it, vi } from "vitest"
import { ReturningStores } from "../../src/app/cluster/adoption/ReturningStores.ts"
import { expectMembersOfPeers } from "../../src/app/cluster/makeClusterRoutes.ts"

it("a worker with an empty disk stays out while its holder is down, also after it has restarted", () => {
  const name = "a-1@a"
  const replica = { owner: name, holder: "b", since: 1, epoch: 1, position: { commit: 9 }, isExact: true }
  const storeReplicas = { replicas: [replica], reports: new Set(["b"]), statuses: new Map() }
  const node = {
    links: { links: new Map(), peers: new Map(), self: { name: "c" } },
    membership: { self: "c", table: new Map(), present: [], all: [] },
    routes: { parts: { replaced: { sinceOf: () => 1 } } },
    storeReplicas,
    version: { heldBackBy: [] }
  }
  const stores = new ReturningStores(node, { adoptions: { all: () => [] }, now: () => 0 })
  const claim = { store: "empty", since: 2, chosen: 0, history: { starts: [] }, isUnused: true, isWorker: true }
  expect(stores.mustWait(name, 2, claim)).toBe(true)
  Object.assign(storeReplicas, { replicas: [], reports: new Set() })
  expect(stores.mustWait(name, 3, claim)).toBe(true)
  storeReplicas.reports.add("b")
  expect(stores.mustWait(name, 3, claim)).toBe(false)

  // The finding ends when a process with this store has got in.
  Object.assign(node.membership, { table: new Map([[name, { epoch: 3 }]]), present: [name] })
  stores.tick(0)
  storeReplicas.reports.clear()
  expect(stores.mustWait(name, 4, claim)).toBe(false)
})

it.each([
  ["names a later epoch", [6], true],
  ["names no epoch, like 0.5.0", [], true],
  ["names the epoch in which that member stopped without subscriptions", [5], false]
])("a peer that %s decides whether the sessions of an absent member miss messages", (_, epoch, isMissed) => {
  const [late, listeners] = [{ named: vi.fn() }, []]
  const absent = { name: "c", epoch: 5, status: "dead", hasStopped: true, hasStore: true }
  const node = {
    cluster: { add: (listener) => listeners.push(listener) },
    membership: { self: "a", absentRecords: [absent], table: new Map(), rememberName: () => {} },
    requests: { serveAtOnce: () => {}, send: (...all) => all.at(-1)({ response: [["c", [], ...epoch]] }) },
    routes: {
      members: { expect: () => {}, remember: () => {} },
      routes: { hasDurable: () => false, knows: () => false, expectGroups: () => {} }
    }
  }
  expectMembersOfPeers(node, late)
  listeners[0].linkUp({ name: "b" })
  expect(late.named.mock.calls).toEqual(isMissed ? [["c", "b"]] : [])
})
