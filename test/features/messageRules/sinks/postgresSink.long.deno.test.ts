// The sink for PostgreSQL: tables that change, statements of many shapes, and the classes of errors.
import { assert, beforeAll, describe, it } from "@effect/vitest"
import type { ValueMap } from "../../../../src/features/messageRules/sql/Value.ts"
import { missingPostgres, PostgresDatabase } from "../../../support/PostgresServer.ts"
import { reasonsOf, results, verdictOf, withSink, writeOnce } from "./withSink.ts"

describe.skipIf(missingPostgres !== undefined)("the sink for PostgreSQL", () => {
  let server: PostgresDatabase
  beforeAll(() => void (server = PostgresDatabase.create()))
  const sink = (user = "emqttd") =>
    ({ type: "postgres", url: server.url("public").replace("emqttd@", `${user}@`) }) as const
  const values = (...all: ReadonlyArray<ValueMap[string]>) => all.map((v) => ({ v }))

  it("follows a column that changes its type, with the connection that it has", () => {
    server.query("CREATE TABLE changing (v text)")
    return withSink(sink(), "INSERT INTO changing (v) VALUES (${v})", async (write) => {
      const after = async (type: string, ...all: ReadonlyArray<number>) => {
        server.query(`TRUNCATE changing; ALTER TABLE changing ALTER v TYPE ${type} USING v::text::${type}`)
        const refused = reasonsOf(await write(results(...values(...all)))).map(([index]) => index)
        return [server.query("SELECT string_agg(v::text, ' ') FROM changing"), ...refused]
      }
      assert.deepStrictEqual(await after("text", 1, 2), ["1 2"])
      assert.deepStrictEqual(await after("integer", 3, 4), ["3 4"])
      assert.deepStrictEqual(await after("real", 0.5, Math.fround(23.1), 23.1000001), ["0.5 23.1", 2])
      assert.deepStrictEqual(await after("float8", 0.123456789012, 2), ["0.123456789012 2"])
      assert.deepStrictEqual(await after("numeric(4,1)", 1.25, 1.5), ["1.5", 0])
    })
  })

  it("checks a placeholder wherever it stands for a column, and leaves an expression to the server", async () => {
    server.query(
      `CREATE SCHEMA "My"; CREATE TABLE "My".shapes (k int PRIMARY KEY, "V" numeric(4,1)); INSERT INTO "My".shapes VALUES (1, 0)`
    )
    const verdict = async (statement: string, v: number) =>
      verdictOf(await writeOnce(sink(), statement.replace("@", `"My".Shapes`), { v }))
    for (
      const statement of [
        `INSERT INTO @ AS s ("V", k) VALUES ((\${v}), 1) ON CONFLICT DO NOTHING`,
        `insert into @ values (1, \${v}::numeric) on conflict do nothing;`,
        `INSERT INTO @ (k, "V") VALUES (1, 0), (1, /* , */ \${v}) ON CONFLICT DO NOTHING`,
        `INSERT INTO @ (k, "V") SELECT greatest(1, 0), \${v} AS v WHERE false`,
        `INSERT INTO @ VALUES (1, 0) ON CONFLICT (k) DO UPDATE SET k = 1, "V" = \${v}`,
        `UPDATE ONLY @ s SET k = CASE WHEN true THEN 1 END, "V" = \${v} WHERE k = 1`,
        `UPDATE @ SET "V" = \${v}::DECIMAL`,
        `UPDATE @ SET (k, "V") = (1, \${v})`,
        `WITH u AS (UPDATE @ SET "V" = \${v} RETURNING k) SELECT * FROM u`
      ]
    ) {
      assert.deepStrictEqual(
        [await verdict(statement, 1.25), await verdict(statement, 1.5)],
        ["data", "written"],
        statement
      )
    }
    assert.strictEqual(await verdict(`UPDATE @ SET "V" = round(\${v}::numeric, 1)`, 1.25), "written")
    assert.strictEqual(server.query(`SELECT "V" FROM "My".shapes`), "1.3")
  })

  it("gives bytes and backslashes unchanged to a bytea within an expression", async () => {
    server.query(
      "CREATE TABLE frames (n serial, v bytea); CREATE FUNCTION keep(b bytea) RETURNS void AS 'INSERT INTO frames (v) VALUES (b)' LANGUAGE sql"
    )
    for (const statement of ["SELECT keep(${v})", "SELECT keep(CAST(${v} AS bytea))"]) {
      assert.isUndefined(await writeOnce(sink(), statement, ...values("\\x41", Uint8Array.of(0xff, 0))))
    }
    assert.strictEqual(
      server.query("SELECT string_agg(encode(v, 'hex'), ' ' ORDER BY n) FROM frames"),
      "5c783431 ff00 5c783431 ff00"
    )
    assert.strictEqual(
      verdictOf(await writeOnce(sink(), "SELECT length(${v} || 'a')", { v: Uint8Array.of(0xff) })),
      "data"
    )
  })

  it("dead-letters no bytes while their table, column or function is missing", async () => {
    server.query("CREATE TABLE early (n int)")
    for (
      const statement of ["INSERT INTO late VALUES (${v})", "INSERT INTO early (v) VALUES (${v})", "SELECT late(${v})"]
    ) {
      const failure = await writeOnce(sink(), statement, ...values("a", Uint8Array.of(0xff)))
      assert.deepStrictEqual([verdictOf(failure), reasonsOf(failure)], ["setting", []], statement)
    }
  })

  it("takes a time with any separator, and rounds it if the statement says so", async () => {
    server.query("CREATE TABLE times (v timestamp, day date)")
    const [v, fine] = ["2025-03-01_08:00:00", "2025-03-01T08:00:00.123456789Z"]
    assert.isUndefined(await writeOnce(sink(), "INSERT INTO times (v) VALUES (${v})", { v }))
    const rounding = "INSERT INTO times VALUES (${fine}::timestamp(3), ${fine}::timestamp::date)"
    assert.isUndefined(await writeOnce(sink(), rounding, { fine }))
    assert.strictEqual(
      server.query("SELECT string_agg(concat_ws('/', v, day), ',' ORDER BY v) FROM times"),
      "2025-03-01 08:00:00,2025-03-01 08:00:00.123/2025-03-01"
    )
  })

  it("tells a bad value from a wrong statement, whatever the code is", async () => {
    const guest = `${server.name}_guest`
    server.query(`
      CREATE TABLE words (v tsvector, n int, c regclass); CREATE TABLE own (v text); CREATE TABLE closed (v text);
      CREATE USER ${guest}; GRANT INSERT ON own TO ${guest}; ALTER TABLE own ENABLE ROW LEVEL SECURITY;
      CREATE POLICY mine ON own WITH CHECK (v = 'mine');
      CREATE FUNCTION raise(code text) RETURNS void AS $$ BEGIN RAISE 'no' USING ERRCODE = code; END $$ LANGUAGE plpgsql;
      CREATE FUNCTION broken(v text) RETURNS void AS $$ BEGIN INSERT INTO gone VALUES (v); END $$ LANGUAGE plpgsql`)
    for (
      const [verdict, statement, v, user] of [
        ["data", "INSERT INTO words (v) VALUES (${v})", "'open"],
        ["data", "INSERT INTO words (c) VALUES (${v})", "no_such_table"],
        ["data", "INSERT INTO words (n) VALUES (${v})", "x".repeat(17 * 1024 * 1024)],
        ["data", "SELECT ${v}::jsonb", "{\n$1"],
        ["data", "SELECT ${v}::jsonb", "[".repeat(100_000)],
        ["doubtful", "SELECT ${v}::int[]", "{{1},{2}}"],
        ["written", "INSERT INTO words (v) VALUES (${v}) RETURNING *", "a:200"],
        ["doubtful", "SELECT to_tsquery(${v})", "a b"],
        ["setting", "INSERT INTO words (v) VALUS (${v})", "a"],
        ["setting", "INSERT INTO words (v, n) VALUES (${v}, 'one')", "a"],
        ["setting", "INSERT INTO words (v) VALUES (${v}) ON CONFLICT (n) DO NOTHING", "a"],
        ["setting", "INSERT INTO words (x) VALUES (${v})", "a"],
        ["setting", "SELECT broken(${v})", "a"],
        ["written", "INSERT INTO own VALUES (${v})", "mine", guest],
        ["data", "INSERT INTO own VALUES (${v})", "yours", guest],
        ["setting", "INSERT INTO closed VALUES (${v})", "a", guest],
        ...["U0001", "P0001", "23505", "27000"].map((code) => ["data", "SELECT raise(${v})", code]),
        ...["40P01", "53100", "25006", "57014", "55P03"].map((code) => ["passing", "SELECT raise(${v})", code])
      ]
    ) {
      const failure = await writeOnce(sink(user), statement ?? "", { v: v ?? "" })
      assert.strictEqual(verdictOf(failure), verdict, `${statement} ${v?.slice(0, 20)}: ${failure?.response}`)
    }
  })

  it("keeps the words of the server, which quote the value, out of its message", async () => {
    const failure = await writeOnce(sink(), "INSERT INTO words (n) VALUES (${v})", { v: "private" })
    assert.strictEqual(failure?.message, "sinks.s: a value does not fit (error 22P02)")
    assert.include(failure?.response, "private")
  })
})
