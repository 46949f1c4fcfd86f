// The sink for MySQL, with MariaDB: statements of many shapes, and the classes of errors.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { mariaDb, MysqlServer } from "../../support/MysqlServer.ts"
import { reasonsOf, results, verdictOf, withSink, writeOnce } from "./withSink.ts"

describe.skipIf(mariaDb.missing !== undefined)("the sink for MySQL", () => {
  let server: MysqlServer
  beforeAll(async () => {
    server = await MysqlServer.start(mariaDb)
    server.query("SET GLOBAL max_allowed_packet = 1048576")
  })
  afterAll(() => server.stop())
  const sink = (user?: string) => ({ type: "mysql", url: server.url(user) }) as const

  it("checks a placeholder wherever it stands for a column, also with no other right than INSERT", async () => {
    server.query(
      "CREATE TABLE emqttd.Shapes (k int PRIMARY KEY, `a b` int); CREATE USER guest@localhost; GRANT INSERT ON emqttd.Shapes TO guest@localhost"
    )
    for (
      const [statement = "", user] of [
        ["INSERT Shapes (K, `A B`) VALUE (1, ${v})", "guest"],
        ["REPLACE INTO `emqttd`.`Shapes` SET k = 1, `a b` = ${v}"],
        ["INSERT INTO Shapes VALUES (1, 0) ON DUPLICATE KEY UPDATE k = VALUES(k), `a b` = ${v}"],
        ["UPDATE LOW_PRIORITY Shapes s SET s.`a b` = ${v} WHERE k = 1"]
      ]
    ) {
      const verdict = async (v: number) => verdictOf(await writeOnce(sink(user), statement, { v }))
      assert.deepStrictEqual([await verdict(1.5), await verdict(2)], ["data", "written"], statement)
    }
  })

  it("ignores duplicates with INSERT IGNORE, and follows a column that changes", () => {
    server.query("CREATE TABLE emqttd.once (k int PRIMARY KEY, v int NOT NULL)")
    return withSink(sink(), "INSERT IGNORE INTO once VALUES (${k}, ${v})", async (write) => {
      assert.isUndefined(await write(results({ k: 1, v: 1 }, { k: 1, v: 2 })))
      assert.strictEqual(verdictOf(await write(results({ k: 2, v: null }))), "data")
      server.query("ALTER TABLE emqttd.once MODIFY v double")
      assert.isUndefined(await write(results({ k: 3, v: 0.5 })))
      assert.strictEqual(server.query("SELECT GROUP_CONCAT(k, ':', v) FROM emqttd.once"), "1:1,3:0.5")
    })
  })

  it("takes each number that a FLOAT gives back", async () => {
    server.query("CREATE TABLE emqttd.floats (plain float, fixed float(10,2))")
    const failure = await writeOnce(
      sink(),
      "INSERT INTO floats VALUES (${plain}, ${fixed})",
      { plain: Math.fround(23.1), fixed: 12345.67 },
      { plain: 1234567.5 },
      { fixed: 1234567.89 }
    )
    assert.deepStrictEqual(reasonsOf(failure).map(([index]) => index), [1, 2])
    assert.strictEqual(server.query("SELECT CONCAT(plain, ' ', fixed) FROM emqttd.floats"), "23.1 12345.67")
  })

  it("holds all results if a placeholder stands in double quotes, which would shift the others", async () => {
    server.query("CREATE TABLE emqttd.quoted (a text, b text)")
    const failure = await writeOnce(sink(), 'INSERT INTO quoted VALUES ("${a}", ${b})', { a: "1", b: "2" })
    assert.strictEqual(verdictOf(failure), "setting")
    assert.strictEqual(server.query("SELECT COUNT(*) FROM emqttd.quoted"), "0")
  })

  it("tells a bad value from a wrong statement and from a server that is busy", async () => {
    server.query(`USE emqttd; CREATE TABLE t (a longtext, b int NOT NULL);
      CREATE TABLE parts (v int) PARTITION BY LIST (v) (PARTITION one VALUES IN (1));
      CREATE PROCEDURE raise(n int) SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = n`)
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
        ["doubtful", "CALL raise(${v})", "1105"]
      ]
    ) {
      const failure = await writeOnce(sink(), statement, { v })
      assert.strictEqual(verdictOf(failure), verdict, `${statement} ${v.slice(0, 20)}: ${failure?.answer}`)
    }
  })
})
