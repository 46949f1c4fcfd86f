// The dry run of a sink, and the proposed table, with real servers. Each connection has limits, as it has in the API.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { outbound } from "../../../../src/config/sections/outbound.ts"
import { trySink } from "../../../../src/features/messageRules/dryRun/sink/handlers.ts"
import { openSink } from "../../../../src/features/messageRules/openSink.ts"
import { proposeTable } from "../../../../src/features/messageRules/sinks/sql/proposeTable.ts"
import { parseRule } from "../../../../src/features/messageRules/sql/parseRule.ts"
import { columnsOf } from "../../../../src/features/messageRules/sql/Scope.ts"
import { certificates, opensslMissing } from "../../../support/certificates.ts"
import { freePort } from "../../../support/freePort.ts"
import { InfluxServer, missingInflux } from "../../../support/InfluxServer.ts"
import { mariaDb, mysql, type MysqlProduct, MysqlServer } from "../../../support/MysqlServer.ts"
import { missingPostgres, PostgresServer } from "../../../support/PostgresServer.ts"
import { missingRedis, RedisServer } from "../../../support/RedisServer.ts"
import { isReleaseCheck } from "../../../support/releaseCheck.ts"
import { sinkDeclarations, sinkDefaults } from "../../../support/sinkDefaults.ts"
import { type GivenSink, writeOnce } from "./withSink.ts"

const dialLimits = { ...outbound.defaults, allow: ["127.0.0.1"], ownPorts: [] }
const serverFiles = () => ({
  ca: certificates().file("ca.crt"),
  cert: certificates().file("server.crt"),
  key: certificates().file("server.key")
})
const encrypted = (type: GivenSink["type"], url: string): GivenSink => ({
  type,
  url,
  tls: true,
  ca: serverFiles().ca,
  dialLimits
})

/** Returns the last step, which is the one that has failed if one has. */
const tried = async (given: GivenSink, template?: string): Promise<string> => {
  const { steps } = await Effect.runPromise(
    trySink({ ...sinkDefaults, name: "s", ...given }, { dataDir: "" }, template)
  )
  return steps.slice(-1).map(({ ok, step, text }) => `${step} ${ok ? "ok" : "failed"}: ${text}`).join()
}

const resultsOf = (sql: string, ...payloads: ReadonlyArray<string>) => {
  const rule = parseRule(sql)
  if ("message" in rule) throw new Error(rule.message)
  const run = (payload: string) => rule.run(columnsOf({ payload, topic: "s/1", timestamp: 1_700_000_000_123 }))
  return { statement: rule.statement, rows: payloads.flatMap(run) }
}

interface Database {
  readonly sink: GivenSink
  readonly query: (sql: string) => string
  readonly stop: () => Promise<void> | void
}

const startPostgres = async (): Promise<Database> => {
  const port = await freePort()
  const server = PostgresServer.start({ ...serverFiles(), port })
  return {
    sink: encrypted("postgres", `postgres://emqttd@localhost:${port}/postgres`),
    query: (sql) => server.query(sql, port),
    stop: () => server.stop()
  }
}

const startMysql = (product: MysqlProduct) => async (): Promise<Database> => {
  const server = await MysqlServer.start(product, serverFiles())
  server.query("CREATE USER sink@'%'; GRANT INSERT ON emqttd.* TO sink@'%'")
  server.query("GRANT CREATE ON emqttd.elements TO sink@'%'")
  return {
    sink: encrypted("mysql", `mysql://sink@localhost:${server.port}/emqttd`),
    query: (sql) => server.query(`SET time_zone = '+00:00'; ${sql}`),
    stop: () => server.stop()
  }
}

for (
  const [name, type, missing, start, seconds] of [
    ["PostgreSQL", "postgres", missingPostgres, startPostgres, `extract(epoch FROM "timestamp")::numeric(13, 3)`],
    ...(isReleaseCheck ? [mariaDb, mysql] : [mariaDb]).map((product) =>
      [product.name, "mysql", product.missing, startMysql(product), "UNIX_TIMESTAMP(`timestamp`)"] as const
    )
  ] as const
) {
  describe.skipIf(missing ?? opensslMissing)(name, () => {
    let database: Database
    beforeAll(async () => void (database = await start()))
    afterAll(() => database.stop())

    it("takes the results in the proposed table, and a dry run writes none", async () => {
      const sql =
        `SELECT timestamp, topic, payload.temp, payload.on AS "order", payload.big, payload.list, payload.later FROM "s/#"`
      const { rows, statement } = resultsOf(
        sql,
        `{"temp": 21, "on": true, "big": 18446744073709551615, "list": [1]}`,
        `{"temp": 21.5, "on": false, "big": 1.5, "list": {"a": "ü"}, "later": "text"}`
      )
      const { columns = [], createTable = "", template = "" } =
        proposeTable({ dialect: sinkDeclarations[type].tables!, table: "my-data" }, statement, rows.slice(0, 1)) ?? {}
      assert.deepStrictEqual(columns.filter(({ guessed }) => guessed).map(({ name }) => name), ["later"])
      assert.match(await tried(database.sink, template), /^template failed: .*my-data/)
      database.query(createTable)
      assert.strictEqual(await tried(database.sink, template), "template ok: the database accepts the statement")
      assert.match(await tried(database.sink, template.replace("temp", "tmp")), /^template failed: .*tmp/)
      assert.isUndefined(await writeOnce(database.sink, template, ...rows))
      const table = createTable.split(" ")[2]
      assert.deepStrictEqual(
        database.query(`SELECT ${seconds}, temp FROM ${table} ORDER BY temp`).split(/[\s|]/),
        ["1700000000.123", "21", "1700000000.123", "21.5"]
      )
    })

    it("keeps the keys of a payload out of the statements", async () => {
      const element = { 'a"); DROP TABLE t; --': 1, "b`) --": 2, "c d": 3, "C-D": 4, "${x}": 5, "größe": 6 }
      const { rows, statement } = resultsOf(`FOREACH payload FROM "s/#"`, JSON.stringify([element]))
      const { columns = [], createTable = "", template = "" } =
        proposeTable({ dialect: sinkDeclarations[type].tables!, table: "elements" }, statement, rows) ?? {}
      assert.deepStrictEqual(columns.map(({ name }) => name), ["c_d", "c_d_2", "groesse"])
      const sink = openSink({ ...sinkDefaults, name: "s", ...database.sink }, { dataDir: "" })
      await Effect.runPromise(Effect.scoped(Effect.flatMap(sink, ({ execute }) => execute!(createTable))))
      assert.isUndefined(await writeOnce(database.sink, template, ...rows))
      assert.deepStrictEqual(database.query("SELECT * FROM elements").split(/[\s|]/), ["3", "4", "6"])
    })

    it("says that the user is wrong", async () => {
      const url = database.sink.url?.replace(/\w+@/, "nobody@") ?? ""
      assert.match(await tried({ ...database.sink, url }), /^connect failed: .*nobody/)
    })
  })
}

it.skipIf(missingRedis ?? opensslMissing)("Redis gets no command of the template", async () => {
  const server = await RedisServer.start(serverFiles())
  try {
    const sink = encrypted("redis", `rediss://localhost:${server.port}`)
    assert.match(await tried(sink, "SET a ${b}"), /^template ok/)
    assert.strictEqual(server.command("DBSIZE"), "0")
    server.command("CONFIG", "SET", "requirepass", "secret")
    assert.match(await tried(sink), /^connect failed: .*NOAUTH/)
  } finally {
    await server.stop()
  }
})

it.skipIf(missingInflux)("InfluxDB says whether it has the database", async () => {
  const server = await InfluxServer.start()
  try {
    const sink = (database: string): GivenSink => ({
      type: "influx",
      url: `${server.origin}/write?db=${database}`,
      dialLimits
    })
    assert.match(await tried(sink("d")), /^connect ok/)
    assert.match(await tried(sink("other")), /^connect failed: .*database not found/)
  } finally {
    await server.stop()
  }
})
