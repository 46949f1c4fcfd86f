// Checks the SQL and the templates of message rules, and the files that their sinks name.
import { Effect } from "effect"
import type { FileChecks, KeyError } from "../../../config/SettingsDeclaration.ts"
import { checkRules, lintRules } from "../checkRules.ts"

export const errors: Required<FileChecks>["errors"] = (settings) =>
  Effect.map(
    checkRules(settings, { dataDir: settings.node.dataDir }),
    (lines) => lines.map((line) => ({ ...errorOfLine(line), line }))
  )

export const warnings = lintRules

/** Splits "message_rules.a.sql:1:8: expected FROM" into its key and "line 1, column 8: expected FROM". */
const errorOfLine = (whole: string): KeyError => {
  const [, key = "", line, column, message = whole] = /^([^:]*)(?::(\d+):(\d+))?: (.*)$/s.exec(whole) ?? []
  // The error of a rule may begin with the key of its sink that causes it.
  const [, ofSink, rest = ""] = /^(sinks\.[\w-]+\.\w+):? (.*)$/s.exec(message) ?? []
  if (ofSink !== undefined) return { key: ofSink, message: rest }
  return { key, message: line === undefined ? message : `line ${line}, column ${column}: ${message}` }
}
