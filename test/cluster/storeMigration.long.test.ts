// The migration of the stores in a cluster of whole brokers. formerRelease.long.test.ts does it with the last release.
import { Effect } from "effect"
import { existsSync } from "node:fs"
import { DatabaseSync } from "node:sqlite"
import { assert, it, onTestFinished } from "vitest"
import { storeFile } from "../../src/store/openEngine.ts"
import { BrokerCluster, type ClusteredBroker, lowerVersion, until } from "./BrokerCluster.ts"

const onStore = (folder: string, statement: string) => {
  const database = new DatabaseSync(storeFile(folder))
  try {
    database.exec("PRAGMA busy_timeout = 60000")
    return database.prepare(statement).get()?.["user_version"]
  } finally {
    database.close()
  }
}

const versionOf = ({ folder }: ClusteredBroker) => onStore(folder, "PRAGMA user_version")

it("keeps the format until the version rises, and then migrates one store at a time while it serves", async () => {
  let isAgeing = true
  const cluster = new BrokerCluster((settings) => {
    const { dataDir } = settings.node
    if (isAgeing && existsSync(storeFile(dataDir))) onStore(dataDir, "PRAGMA user_version = 3")
    return settings
  })
  onTestFinished(() => cluster.stop())
  for (const name of ["a", "b", "c"]) await cluster.startOne(name, lowerVersion)
  await cluster.settled()
  const nodes: Array<ClusteredBroker> = []
  for (const name of ["b", "a"]) {
    await cluster.kill(name)
    nodes.unshift(...await cluster.start(name))
  }
  isAgeing = false
  const [a, b] = nodes
  const sleeper = await b.durable("sleeper")
  await sleeper.subscribe("t", 1)
  await sleeper.disconnect()
  await cluster.settled()
  const publisher = await a.connect(5)
  await publisher.publish("t", "before", { qos: 1 })
  assert.deepStrictEqual(nodes.map(versionOf), [3, 3])
  // The former format would show dead letters as the session of a message rule.
  const lettersAfterCleanStart = async () => {
    const forgetful = await a.durable("forgetful")
    await forgetful.subscribe("lost", 1)
    await forgetful.disconnect()
    await publisher.publish("lost", "x", { qos: 1 })
    await (await a.durable("forgetful", { clean: true })).disconnect()
    return a.broker.services.counters.dead_letters_kept_total
  }
  assert.strictEqual(await lettersAfterCleanStart(), 0)

  const running: Array<string> = []
  const gates = nodes.map(({ broker: { engine: { migration } }, name }) => {
    const [gate, finish] = [Promise.withResolvers<void>(), migration.finish.bind(migration)]
    migration.finish = (pause) => {
      running.push(name)
      return Effect.andThen(Effect.promise(() => gate.promise), finish(pause))
    }
    return gate
  })
  await cluster.kill("c")
  await cluster.start("c")
  await until("both write the new format", () => nodes.every((node) => versionOf(node) === 4003) && running.length > 0)
  await publisher.publish("t", "meanwhile", { qos: 1 })
  assert.strictEqual(await lettersAfterCleanStart(), 1)
  const { scheduler } = b.broker.services
  const since = scheduler.now
  await until("b has asked several times", () => scheduler.now > since + 1_500)
  assert.deepStrictEqual(running, ["a"])

  for (const gate of gates) gate.resolve()
  await until("both are migrated", () => nodes.every((node) => versionOf(node) === 4))
  assert.deepStrictEqual(running, ["a", "b"])
  await cluster.kill("b")
  await cluster.start("b")
  const woken = await a.durable("sleeper")
  assert.isTrue(woken.connack.sessionPresent)
  assert.deepStrictEqual((await woken.receivePublishes(2)).map(({ payload }) => `${payload}`), ["before", "meanwhile"])
})
