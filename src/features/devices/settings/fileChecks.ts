// Checks the SQL in the conditions of watches.
import { Effect } from "effect"
import type { FileChecks } from "../../../config/SettingsDeclaration.ts"
import { parseCondition } from "../../messageRules/sql/index.ts"
import { conditionsOf } from "./watches.ts"

export const errors: Required<FileChecks>["errors"] = ({ watches }) =>
  Effect.sync(() =>
    watches.flatMap((watch) =>
      conditionsOf(watch).flatMap(([key, sql]) => {
        const parsed = parseCondition(sql)
        if (!("message" in parsed)) return []
        return { key: `watches.${watch.name}.${key}`, message: `column ${parsed.column}: ${parsed.message}` }
      })
    )
  )
