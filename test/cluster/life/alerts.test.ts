// The details of a cluster's alerts that events.long.test.ts does not reach, with brokers in this process.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { onTestFinished } from "vitest"
import { Machines } from "../../../src/cluster/membership/Machines.ts"
import { addVacancy, fillVacancies, openVacancies, vacancyKind } from "../../../src/manage/cluster/Vacancy.ts"
import { NamedRecords } from "../../../src/store/ReplicatedRecords.ts"
import { eventually } from "../../support/eventually.ts"
import { TestClient } from "../../support/TestClient.ts"
import { BrokerCluster } from "../BrokerCluster.ts"
import { killAndWait, subscribe } from "../deadMembers.ts"

it("a client that has got in at another node is not locked out", async () => {
  const cluster = new BrokerCluster((settings) => ({
    ...settings,
    cluster: { ...settings.cluster, waitAfterCrash: true }
  }))
  onTestFinished(() => cluster.stop())
  const [a, b, c] = await cluster.start("a", "b", "c")
  for (const clientId of ["meter", "pump"]) await subscribe(c, clientId, clientId)
  await killAndWait(cluster, "c")
  const lockedOut = () => a.broker.recorders.troubles.lockouts.lockedOut(a.broker.services.scheduler.now)
  for (const clientId of ["meter", "pump"]) {
    const client = await TestClient.open(a.broker.addresses[0].port, 5)
    client.sendConnect({ clientId, username: "plant", clean: false, properties: { sessionExpiryInterval: 60 } })
    assert.isAtLeast((await client.receive("connack")).reasonCode, 0x80)
    client.drop()
  }
  assert.sameMembers(lockedOut().map(({ clientId }) => clientId), ["meter", "pump"])
  const become = (...wanted: ReadonlyArray<string>) =>
    eventually(`locked out: ${wanted}`, async () => {
      await Effect.runPromise(a.broker.monitor.look)
      return JSON.stringify(lockedOut().map(({ clientId }) => clientId)) === JSON.stringify(wanted)
    }, { patienceMillis: 45_000 }) // After a minute, a silent client ends by itself.
  await (await b.connect(5, { clientId: "meter" })).disconnect()
  await become("pump")
  await b.connect(5, { clientId: "pump" })
  await become()
})

describe("a vacancy", () => {
  /** The node a sees these processes, each with the epoch 2. Returns the vacancies that stay. */
  const openWith = (
    lost: ReadonlyArray<string>,
    running: ReadonlyArray<string>,
    { epoch = 1, isMember = true, isOwn = true, later = [], limit = 100 } = {}
  ) => {
    const vacancies = new NamedRecords({ putRecord: () => 0, deleteRecord: () => 0 }, vacancyKind, () => limit)
    const machines = new Machines("a")
    for (const [since, name] of lost.entries()) {
      const known = ["a", "b", ...lost.filter((other) => other !== name)]
      vacancies.put({ name, epoch, machine: machines.machineOf(name), since, was_stopped: false, known })
    }
    const node = {
      introductions: { isOwnProcess: () => isOwn },
      links: { self: { name: "a", epoch: 2 }, peers: new Map(running.map((name) => [name, { name, epoch: 2 }])) },
      membership: { machines }
    }
    fillVacancies(vacancies, node)
    for (const name of later) {
      const vacancy = { name, epoch, machine: name, since: 9, was_stopped: false, known: ["a", "b"] }
      addVacancy(vacancies, vacancy, () => isMember)
    }
    fillVacancies(vacancies, node)
    return openVacancies(vacancies).map(({ name }) => name)
  }

  it("stays while only the other members run", () => assert.deepStrictEqual(openWith(["c"], ["b"]), ["c"]))
  it("ends when its node returns", () => assert.deepStrictEqual(openWith(["c", "d"], ["d"]), ["c"]))
  it("stays for a recovery broker", () => assert.deepStrictEqual(openWith(["c"], ["c"], { isOwn: false }), ["c"]))
  it("stays for the link of the lost process", () =>
    assert.deepStrictEqual(openWith(["c"], ["c"], { epoch: 2 }), ["c"]))
  it("needs a new node of its own", () => assert.deepStrictEqual(openWith(["c", "d"], ["e"]), ["d"]))
  it.each(["c", "e"])("is not filled by the node %s, which has filled an earlier one", (name) => {
    assert.deepStrictEqual(openWith(["c"], [name], { later: ["d"] }), ["d"])
    assert.deepStrictEqual(openWith(["c"], [name], { later: ["d"], limit: 1 }), ["d"])
  })
  it("is filled by such a node if that has left the cluster in between", () =>
    assert.deepStrictEqual(openWith(["c"], ["e"], { later: ["d"], isMember: false }), []))
  it("begins again when a replaced node is lost again", () =>
    assert.deepStrictEqual(openWith(["c"], ["e"], { later: ["c"] }), ["c"]))
  it("counts the workers of a node as one", () => {
    assert.deepStrictEqual(openWith(["c-1@x", "c-2@x", "d"], ["e-1@y", "e-2@y"]), ["d"])
  })
})
