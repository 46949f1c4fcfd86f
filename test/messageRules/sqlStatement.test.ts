// Apostrophes in the comments of a statement for a SQL sink.
import { assert, describe, it } from "@effect/vitest"
import { Result } from "effect"
import { parseStatement, sqlFor } from "../../src/messageRules/sinks/sql/sqlStatement.ts"

const sqlOf = (statement: string, results = 1) =>
  Result.match(parseStatement(statement), {
    onFailure: ({ message }) => message,
    onSuccess: (parsed) => sqlFor(parsed, results, () => "?")
  })

describe("the statement of a SQL sink", () => {
  it("may have an apostrophe in a comment", () => {
    for (const comment of ["/* it's */", "-- it's\n"]) {
      assert.strictEqual(sqlOf(comment + "INSERT INTO t VALUES (${a})"), comment + "INSERT INTO t VALUES (?)")
    }
  })

  it("repeats its whole row, with comments and with signs that only look like one", () => {
    const rows = ["(/* it's */ abs(${a} /* it's */), 1)", "(5--1, ')', ${a})", "('--', '/*', ${a}, '*/')"]
    for (const row of rows) {
      const sent = row.replace("${a}", "?")
      assert.strictEqual(sqlOf(`INSERT INTO t VALUES ${row}`, 2), `INSERT INTO t VALUES ${sent}, ${sent}`)
    }
  })

  it("must not have a placeholder in quotes", () => {
    for (const row of ["(/* it's */ ${a}, '${b}')", "('/* ${a} */')", "('--', '${a}')"]) {
      assert.include(sqlOf(`INSERT INTO t VALUES ${row}`), "a placeholder must not stand in quotes")
    }
  })
})
