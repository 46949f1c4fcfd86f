// The contract of the sink for MariaDB and MySQL: statements of many shapes, time zones, modes, and the classes of errors.
// Each user has only the privileges of its statement. roundTrips.long.test.ts has all types of columns.
import { afterAll, assert, beforeAll, describe, it, onTestFinished } from "@effect/vitest"
import { runtime } from "../../../../src/base/platform/runtimeName.ts"
import { onlyIf } from "../../../support/applicable.ts"
import { mariaDb, mysql, type MysqlProduct, MysqlServer } from "../../../support/MysqlServer.ts"
import { reasonsOf, results, verdictOf, withSink, writeOnce } from "./withSink.ts"

const contract = (product: MysqlProduct) => () => {
  let server: MysqlServer
  let inserter: string
  beforeAll(async () => {
    server = await MysqlServer.start(product)
    server.query("SET GLOBAL max_allowed_packet = 1048576")
    inserter = server.urlWith("INSERT")
  })
  afterAll(() => server.stop())
  const sink = (privileges?: string) =>
    ({ type: "mysql", url: privileges === undefined ? inserter : server.urlWith(privileges) }) as const
  const setGlobal = (variable: string, value: string) => {
    server.query(`SET GLOBAL ${variable} = ${value}`)
    onTestFinished(() => void server.query(`SET GLOBAL ${variable} = DEFAULT`))
  }
  const rowsOf = (sql: string) => server.query(sql).split("\n").map((row) => row.split("\t"))

  it("checks a placeholder wherever it stands for a column", async () => {
    server.query("CREATE TABLE Shapes (k int PRIMARY KEY, `a b` int) PARTITION BY HASH (k)")
    for (
      const [statement = "", privileges] of [
        ["INSERT Shapes (K, `A B`) VALUE (1, ${v})"],
        ["INSERT INTO Shapes PARTITION (p0) VALUES (2, ${v})"],
        ...(product === mysql ? [["INSERT INTO Shapes VALUES ROW(3, ${v})"]] : []),
        ["REPLACE INTO `emqttd`.`Shapes` SET k = 1, `a b` = ${v}", "INSERT, DELETE"],
        [
          "INSERT INTO Shapes VALUES (1, 0) ON DUPLICATE KEY UPDATE k = VALUES(k), `a b` = ${v}",
          "INSERT, UPDATE, SELECT"
        ],
        ["UPDATE LOW_PRIORITY Shapes s SET s.`a b` = ${v} WHERE k = 1", "UPDATE, SELECT"]
      ]
    ) {
      const verdict = async (v: number) => verdictOf(await writeOnce(sink(privileges), statement, { v }))
      assert.deepStrictEqual([await verdict(1.5), await verdict(2)], ["data", "written"], statement)
    }
  })

  it("ignores duplicates with INSERT IGNORE, and follows a column that changes", () => {
    server.query("CREATE TABLE once (k int PRIMARY KEY, v int NOT NULL)")
    return withSink(sink(), "INSERT IGNORE INTO once VALUES (${k}, ${v})", async (write) => {
      assert.isUndefined(await write(results({ k: 1, v: 1 }, { k: 1, v: 2 })))
      assert.strictEqual(verdictOf(await write(results({ k: 2, v: null }))), "data")
      server.query("ALTER TABLE once MODIFY v double")
      assert.isUndefined(await write(results({ k: 3, v: 0.5 })))
      assert.strictEqual(server.query("SELECT GROUP_CONCAT(k, ':', v) FROM once"), "1:1,3:0.5")
    })
  })

  it("finds a bad value behind more duplicates than the server lists", async () => {
    server.query("CREATE TABLE many (k int PRIMARY KEY, v tinyint)")
    const rows = [...Array.from({ length: 1100 }, () => ({ k: 1, v: 1 })), { k: 2, v: 300 }]
    assert.strictEqual(
      verdictOf(await writeOnce(sink(), "INSERT IGNORE INTO many VALUES (${k}, ${v})", ...rows)),
      "data"
    )
    assert.strictEqual(server.query("SELECT COUNT(*) FROM many"), "0")
  })

  it.each(["SYSTEM", "+00:00", "-03:30"])("keeps times on a server in the zone %s", async (zone) => {
    setGlobal("time_zone", `'${zone}'`)
    server.query(`DROP TABLE IF EXISTS times;
      CREATE TABLE times (plain datetime(3), zoned timestamp(3) NULL, made datetime DEFAULT NOW())`)
    // In the zone of the system, the last two have the same local time.
    const times = ["2025-03-01T08:00:00.123Z", "2025-10-26T00:30:00.000Z", "2025-10-26T01:30:00.000Z"]
    const rows = times.map((at) => ({
      at,
      zero: at.replace("Z", "+00:00"),
      east: new Date(Date.parse(at) + 5.5 * 3_600_000).toISOString().replace("Z", "+05:30"),
      seconds: Date.parse(at) / 1000
    }))
    for (
      const values of [
        "${at}, ${at}",
        "${zero}, ${east}",
        "CAST(${east} AS DATETIME(3)), CAST(${at} AS DATETIME(3))",
        "${at}, FROM_UNIXTIME(CAST(${seconds} AS DECIMAL(13, 3)))"
      ]
    ) {
      assert.isUndefined(await writeOnce(sink(), `INSERT INTO times (plain, zoned) VALUES (${values})`, ...rows))
      assert.deepStrictEqual(
        rowsOf(`SELECT plain, UNIX_TIMESTAMP(zoned), ABS(TIMESTAMPDIFF(MINUTE, made, NOW())) < 20 FROM times;
          DELETE FROM times`),
        rows.map(({ at, seconds }) => [at.replace("T", " ").slice(0, -1), seconds.toFixed(3), "1"]),
        values
      )
    }
  })

  it("reads a time without a zone in that of the server, also after one with a zone", () => {
    server.query("CREATE TABLE locals (at timestamp NULL)")
    return withSink(sink(), "INSERT INTO locals VALUES (${at})", async (write) => {
      const verdict = async (...all: Array<string>) => verdictOf(await write(results(...all.map((at) => ({ at })))))
      const [zoned, winter, summer] = ["2025-05-01T08:00:00Z", "2025-01-01 08:00:00", "2025-07-01 08:00:00"]
      assert.deepStrictEqual([await verdict(zoned), await verdict(winter, summer)], ["written", "written"])
      for (const at of ["2025-03-30 02:30:00", "2025-02-30T08:00:00Z", "10-11-0012", "2200-01-01T00:00:00Z"]) {
        assert.strictEqual(await verdict(at), "data", at)
      }
      assert.deepStrictEqual([await verdict(zoned, summer), await verdict(winter, summer)], ["data", "written"])
      assert.deepStrictEqual(rowsOf("SELECT at FROM locals").flat(), [
        "2025-05-01 10:00:00",
        winter,
        summer,
        winter,
        summer
      ])
    })
  })

  it("rounds as the manual says", async () => {
    server.query("CREATE TABLE rounded (a decimal(5,2), b float, c datetime(3), d date)")
    const values = "ROUND(${n}, 2), CAST(${n} AS FLOAT), CAST(${at} AS DATETIME(3)), DATE(${at})"
    const row = { n: 21.456789, at: "2025-03-01T23:30:00.1231Z" }
    assert.isUndefined(await writeOnce(sink(), `INSERT INTO rounded VALUES (${values})`, row))
    assert.deepStrictEqual(rowsOf("SELECT * FROM rounded"), [[
      "21.46",
      "21.4568",
      "2025-03-01 23:30:00.123",
      "2025-03-01"
    ]])
  })

  it("changes no number in JSON", () => {
    server.query("CREATE TABLE documents (v json)")
    const held = ["[18446744073709551615]", "[0.30000000000000004]", `["\\"0.12345678901234567890123"]`]
    const others = ["[18446744073709551617]", "[0.12345678901234567890123]", "[1e-400]", "[13.390849209759903]", "1\0x"]
    return withSink(sink(), "INSERT INTO documents VALUES (${v})", async (write) => {
      assert.isUndefined(await write(results(...held.map((v) => ({ v })))))
      for (const v of others) if (verdictOf(await write(results({ v }))) !== "data") held.push(v)
      const stored = rowsOf("SELECT HEX(CAST(v AS CHAR)) FROM documents").flat()
      assert.deepStrictEqual(stored.map((hex) => Buffer.from(hex, "hex").toString()), held)
    })
  })

  it.each([
    "",
    "ANSI,NO_BACKSLASH_ESCAPES,ALLOW_INVALID_DATES,PAD_CHAR_TO_FULL_LENGTH",
    ...(product === mysql ? ["TRADITIONAL,TIME_TRUNCATE_FRACTIONAL"] : ["ORACLE,EMPTY_STRING_IS_NULL", "MAXDB"])
  ])("is strict and commits on a server without autocommit and with the sql_mode '%s'", async (mode) => {
    server.query(
      "DROP TABLE IF EXISTS modes; CREATE TABLE modes (n tinyint, a text, b text, d date, at timestamp NULL)"
    )
    setGlobal("sql_mode", `'${mode}'`)
    setGlobal("autocommit", "0")
    setGlobal("completion_type", "'RELEASE'")
    const row = { n: true, a: "", b: "'); \\", d: "2025-03-01", at: "2025-03-01T08:00:00Z" }
    for (const insert of ["INSERT", "INSERT IGNORE"]) {
      await withSink(sink(), insert + " INTO modes VALUES (${n}, ${a}, ${b}, ${d}, ${at})", async (write) => {
        for (const bad of [{ n: 300 }, { d: "2025-03-01 08:00:00" }, { at: "2025-03-01 08:00:00.5" }]) {
          assert.strictEqual(verdictOf(await write(results({ ...row, ...bad }))), "data", JSON.stringify(bad))
        }
        assert.isUndefined(await write(results(row)))
      })
    }
    const stored = ["1", "", "'); \\\\", "2025-03-01", "1740816000"]
    assert.deepStrictEqual(rowsOf("SELECT n, a, b, d, UNIX_TIMESTAMP(at) FROM modes"), [stored, stored])
  })

  it("takes each number that a FLOAT gives back", async () => {
    server.query("CREATE TABLE floats (plain float, fixed float(10,2))")
    const failure = await writeOnce(
      sink(),
      "INSERT INTO floats VALUES (${plain}, ${fixed})",
      { plain: Math.fround(23.1), fixed: 12345.67 },
      { plain: 1234567.5 },
      { fixed: 1234567.89 },
      { plain: 1e-40 }
    )
    assert.deepStrictEqual(reasonsOf(failure).map(([index]) => index), [1, 2, 3])
    assert.strictEqual(server.query("SELECT CONCAT(plain, ' ', fixed) FROM floats"), "23.1 12345.67")
  })

  it("holds all results if a placeholder stands in double quotes, which would shift the others", async () => {
    server.query("CREATE TABLE quoted (a text, b text)")
    const failure = await writeOnce(sink(), 'INSERT INTO quoted VALUES ("${a}", ${b})', { a: "1", b: "2" })
    assert.strictEqual(verdictOf(failure), "setting")
    assert.strictEqual(server.query("SELECT COUNT(*) FROM quoted"), "0")
  })

  it("tells a bad value from a wrong statement and from a server that is busy", async () => {
    server.query(`CREATE TABLE t (a longtext, b int NOT NULL);
      CREATE TABLE parts (v int) PARTITION BY LIST (v) (PARTITION one VALUES IN (1));
      CREATE PROCEDURE raise(n int) SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = n`)
    const executor = sink("INSERT, EXECUTE")
    for (
      const [verdict, statement = "", v = ""] of [
        ["data", "INSERT INTO t VALUES (${v}, 1)", "x".repeat(2_000_000)],
        ["written", "INSERT INTO t VALUES (${v}, 1)", "x".repeat(1_000_000)],
        ["data", "INSERT INTO parts VALUES (${v})", "2"],
        ["data", "INSERT INTO t VALUES (STR_TO_DATE(${v}, '%Y'), 1)", "never"],
        ["data", "INSERT INTO t VALUES ('a' REGEXP ${v}, 1)", "("],
        ["setting", "INSERT INTO t VALUES (${v})", "a"],
        ["setting", "INSERT INTO t (a) VALUES (${v})", "a"],
        ["setting", "INSERT INTO gone (a) VALUES (${v})", "a"],
        ...["1205", "1114", "1290"].map((number) => ["passing", "CALL raise(${v})", number]),
        ["data", "CALL raise(${v})", "1366"],
        ["setting", "DELETE FROM t WHERE a = ${v}", "a"],
        ["doubtful", "CALL raise(${v})", "1105"]
      ]
    ) {
      const failure = await writeOnce(executor, statement, { v })
      assert.strictEqual(verdictOf(failure), verdict, `${statement} ${v.slice(0, 20)}: ${failure?.response}`)
    }
  })
}

describe.skipIf(mariaDb.missing)("the sink with MariaDB", contract(mariaDb))
// The start of MySQL takes seconds. Only its login depends on the runtime, and mysqlLogin.release.deno-release.test.ts runs on Deno.
describe.skipIf(mysql.missing)("the sink with MySQL", onlyIf(runtime === "bun"), contract(mysql))
