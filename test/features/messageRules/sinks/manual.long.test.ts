// The pages on sinks: their settings are valid, and their examples work with real databases.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Redacted, Result } from "effect"
import { readFileSync } from "node:fs"
import { decodeSettings } from "../../../../src/app/settings/catalog.ts"
import { parseSettings } from "../../../../src/config/parseSettings.ts"
import { checkRules } from "../../../../src/features/messageRules/checkRules.ts"
import { eventually } from "../../../support/eventually.ts"
import { InfluxServer, missingInflux } from "../../../support/InfluxServer.ts"
import { mariaDb, MysqlServer } from "../../../support/MysqlServer.ts"
import { missingPostgres, PostgresDatabase } from "../../../support/PostgresServer.ts"
import { publishAtOnce, withRulesFor } from "./withSink.ts"

const manual = ["docs/guides/postgresql.md", "docs/reference/sinks.md"]
  .map((page) => readFileSync(page, "utf8")).join("\n")

const examples = [...manual.matchAll(/```toml\n([^]*?)```/g)].map(([, text = ""]) =>
  Result.getOrThrow(decodeSettings([Result.getOrThrow(parseSettings("x.toml", text))]))
)

/** Publishes a burst of 50 messages to the example for this type of sink, and waits until they are written. */
const sendBurst = async (type: string, address: (documented: string) => string) => {
  const { message_rules: rules = [], sinks: [sink] = [] } = examples.find(({ sinks }) => sinks[0]?.type === type) ?? {}
  if (sink === undefined) throw new Error(`no example for ${type}`)
  await withRulesFor({ ...sink, url: address(sink.url), password: Redacted.make("") }, rules, async (at, statuses) => {
    await publishAtOnce(at, Array.from({ length: 50 }, (_, n) => ["sensors/a", `{"temp": ${n}.5}`]))
    await eventually("all are written", () => statuses()[0]?.written === 50)
  })
}

describe("the manual of sinks", () => {
  it("has settings without an error", async () => {
    assert.lengthOf(examples, 5)
    for (const settings of examples) assert.isEmpty(await Effect.runPromise(checkRules(settings, { dataDir: "." })))
  })

  it.skipIf(missingPostgres !== undefined)("has a table that takes the results of its rule", async () => {
    const server = PostgresDatabase.create()
    server.query(/CREATE TABLE [^;]*/.exec(manual)?.[0] ?? "")
    await sendBurst("postgres", () => server.url("public"))
    assert.strictEqual(server.query("SELECT count(*), sum(temp) FROM temps WHERE now() - at < '1 hour'"), "50|1250")
  })

  it.skipIf(mariaDb.missing !== undefined)("has a rule that writes to MariaDB", async () => {
    const server = await MysqlServer.start(mariaDb)
    try {
      server.query("CREATE TABLE temps (id varchar(64) PRIMARY KEY, temp double)")
      await sendBurst("mysql", () => server.url())
      assert.strictEqual(server.query("SELECT concat(count(*), '|', sum(temp)) FROM temps"), "50|1250")
    } finally {
      await server.stop()
    }
  })

  it.skipIf(missingInflux !== undefined)("has a rule for InfluxDB that keeps every point of a burst", async () => {
    const server = await InfluxServer.start()
    try {
      await sendBurst("influx", (url) => url.replace(/^http:\/\/[^/]+/, server.origin).replace("plant", "d"))
      assert.include(
        await server.query("SELECT count(value), sum(value) FROM temps WHERE time > now() - 1h"),
        ",50,1250]"
      )
    } finally {
      await server.stop()
    }
  })
})
