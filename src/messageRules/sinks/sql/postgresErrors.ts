// Decides for each class of PostgreSQL's error codes (appendix A of its manual) whether a value, the settings or the
// moment is to blame. Pure.
import type { ServerError } from "../../../access/backends/Backend.ts"
import type { Verdict } from "../../Sink.ts"

/** The first line that matches the SQLSTATE counts. */
const classes: ReadonlyArray<readonly [codes: RegExp, Verdict, meaning: string]> = [
  [/^(?:08|57|58|72|F0|HV|XX00[12])/, "passing", "the server or the connection has failed"],
  [/^53/, "passing", "the server lacks memory, disk or connections"],
  [/^(?:40(?!002)|55006|55P0[34])/, "passing", "another transaction is in the way"],
  [/^25006/, "passing", "the server only reads"],
  // A pooler can hand out a session in any state.
  [/^(?:25|26|42P05)/, "passing", "the session is in an unexpected state"],
  [/^(?:28|3D)/, "setting", "the user or the database is wrong"],
  [/^42501/, "setting", "the user lacks a right"],
  [/^(?:42P01|3F)/, "setting", "a table or schema is missing"],
  [/^42703/, "setting", "a column is missing"],
  [/^(?:22|0[12]|54000|54001)/, "data", "a value does not fit"],
  [/^(?:21|23|27|44|40002)/, "data", "a constraint is violated"],
  [/^(?:09|20|P0|2F000|38000|39004)/, "data", "a trigger or function has raised an error"],
  // Functions such as to_tsquery and those of PostGIS use these codes for their arguments.
  [/^(?:42601|42602|42622|42704|0A|XX)/, "doubtful", "the statement or a value is wrong"],
  [/^(?:03|0[BFLPZ]|24|2[BDF]|3[489B]|42|54|55)/, "setting", "the statement is wrong"]
]

export const classifyPostgres = ({ code, routine, source }: ServerError): readonly [Verdict, meaning: string] => {
  // A trigger can raise a code of its own.
  const [, verdict = "data", meaning = "a trigger or function has raised an error"] =
    classes.find(([codes]) => codes.test(code)) ?? []
  if (verdict === "passing") return [verdict, meaning]
  // Types read their text with any code: 42601 for tsvector, 42P01 for regclass.
  if (source === "parameter") return ["data", "a value does not fit"]
  if (routine === "ExecWithCheckOptions") return ["data", "a policy forbids the row"]
  if (source === "statement" && verdict !== "setting") return ["setting", "the statement is wrong"]
  return [verdict, meaning]
}
