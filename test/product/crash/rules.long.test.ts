// Runs a broker process with a rule that writes to PostgreSQL. The table must have every acknowledged message, in the
// order of its publisher. This holds if either side is killed under load, and after a long outage. CRASH_SEED repeats a
// run.
import { randomInt } from "node:crypto"
import { setTimeout as delay } from "node:timers/promises"
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from "vitest"
import { RestartedBroker } from "../../features/bridges/support/RestartedBroker.ts"
import { check, nothing } from "../../cluster/History.ts"
import { seeded } from "../../base/otp/turns.ts"
import { missingPostgres, PostgresServer } from "../../support/PostgresServer.ts"
import { Publisher } from "./clients.ts"
import { acknowledgedOf, endLoad, rounds, startLoad, storeAll, stored, useOptimizingCompiler } from "./longOutage.ts"
import { memoryProbe, MemoryWatch } from "./MemoryWatch.ts"

const seed = Number(process.env["CRASH_SEED"] ?? randomInt(1_000_000))
const timeout = 120_000 + rounds * 30_000 + stored * 3

const settingsOf = (url: string): string => `
[message_rules.r]
sql = 'SELECT payload FROM "load/#"'
sink = "db"
template = "INSERT INTO public.t (id, payload) VALUES (\${id}, \${payload}) ON CONFLICT DO NOTHING"
[sinks.db]
type = "postgres"
url = "${url}"
retry_min = "100ms"
retry_max = "300ms"
${memoryProbe}
`

useOptimizingCompiler()

describe.skipIf(missingPostgres !== undefined)(`a rule that writes to PostgreSQL, seed ${seed}`, { timeout }, () => {
  let database: PostgresServer
  let broker: RestartedBroker
  let publishers: ReadonlyArray<Publisher> = []

  const connect = () => Promise.all(publishers.map((publisher) => publisher.connect(broker.port)))
  const status = () => JSON.parse(broker.ctl("message-rules", "show", "r", "--json"))

  /** Waits until the rule has written all messages. Their ids ensure that each QoS 2 message has one row. */
  const findings = async () => {
    for (let left = status().stored; left > 0; left = status().stored) await delay(200 + left / 50)
    const last = Number(database.query("SELECT max(at) FROM public.t"))
    const page = 50_000
    const payloads = Array.from(
      { length: Math.ceil(last / page) },
      (_, index) =>
        database.query(`SELECT payload FROM public.t WHERE (at - 1) / ${page} = ${index} ORDER BY at`).split("\n")
    ).flat()
    return check(publishers, [{ name: "table", payloads, grantedQoS: 2 }])
  }

  beforeAll(() => void (database = PostgresServer.start()))
  afterAll(() => database.stop())
  beforeEach(async () => {
    database.query(
      "DROP TABLE IF EXISTS public.t; CREATE TABLE public.t (at serial, id text PRIMARY KEY, payload text)"
    )
    broker = await RestartedBroker.start("emqttd", settingsOf(database.url("public")))
    publishers = Array.from({ length: 40 }, (_, index) => new Publisher(`p${index}`, index < 36 ? 1 : 2))
    await connect()
  })
  afterEach(async () => {
    for (const { client } of publishers) client?.drop()
    await broker.stop()
  })

  it(`loses nothing in ${rounds} rounds in which broker, database or both are killed`, async () => {
    const random = seeded(seed)
    startLoad(publishers)
    for (let round = 0; round < rounds; round++) {
      const killed = ["broker", "database", "both"][round % 3]
      await delay(100 + random(300))
      if (killed !== "broker") database.pause()
      await delay(random(200))
      if (killed !== "database") {
        await broker.kill()
        await Promise.all(publishers.map(({ client }) => client?.ended))
        await broker.start()
        await connect()
      }
      if (killed !== "broker") database.resume()
    }
    await endLoad(publishers)
    expect(acknowledgedOf(publishers)).toBeGreaterThan(0)
    expect(await findings()).toEqual(nothing)
  })

  it(`stores ${stored} messages in constant memory while the database is away`, async () => {
    database.pause()
    const memory = await MemoryWatch.start("rule", broker.port)
    await storeAll(publishers)
    // The results in flight stay in memory too.
    await memory.expectQueueOnDisk(26)
    const count = acknowledgedOf(publishers)
    const during = status()
    database.resume()
    expect(during).toMatchObject({ matched: count, written: 0, set_aside: 0, stored: count })
    expect(await findings()).toEqual(nothing)
    expect(status()).toMatchObject({ matched: count, written: count, set_aside: 0, stored: 0 })
    await memory.expectNoPeak()
  })
})
