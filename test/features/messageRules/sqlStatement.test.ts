// Quotes and comments in a statement for a SQL sink.
import { assert, describe, it } from "@effect/vitest"
import { Result } from "effect"
import type { SqlDialect } from "../../../src/access/backends/scanSql.ts"
import { parseStatement, sqlFor } from "../../../src/features/messageRules/sinks/sql/sqlStatement.ts"

const sqlOf = (statement: string, results = 1, dialect: SqlDialect = "mysql") =>
  Result.match(parseStatement(statement, dialect), {
    onFailure: ({ message }) => message,
    onSuccess: (parsed) => sqlFor(parsed, results)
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

  it("is read with the quotes and comments of its database", () => {
    const rows = [
      ["mysql", "('it\\'s', ${a})", "?", "?"],
      ["mysql", `("it's )", \${a})`, "?", "?"],
      ["mysql", "( # it's )\n${a})", "?", "?"],
      // With NO_BACKSLASH_ESCAPES.
      ["mysql", "('C:\\', ${a})", "?", "?"],
      ["mysql", "(${a}, 'C:\\')", "?", "?"],
      ["postgres", "('C:\\', ${a}, 'D:\\')", "$1", "$2"],
      ["postgres", "(E'it\\'s', ${a})", "$1", "$2"],
      ["postgres", "($q$it's )$q$, a$b$, 5 # ${a})", "$1", "$2"]
    ] as const
    for (const [dialect, row, ...signs] of rows) {
      const sent = signs.map((sign) => row.split("${a}").join(sign)).join(", ")
      assert.strictEqual(sqlOf(`INSERT INTO t VALUES ${row}`, 2, dialect), `INSERT INTO t VALUES ${sent}`)
    }
  })

  it("must not have a placeholder in quotes", () => {
    for (const row of ["(/* it's */ ${a}, '${b}')", "('/* ${a} */')", "('--', '${a}')", "('C:\\', '${a}')"]) {
      assert.include(sqlOf(`INSERT INTO t VALUES ${row}`), "a placeholder must not stand in quotes")
    }
  })
})
