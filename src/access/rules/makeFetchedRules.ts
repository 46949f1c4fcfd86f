// Makes the source of access rules of a database from its table of settings. If one row has an error, none of the
// client's rows count.
import { Effect } from "effect"
import type { DatabaseSettings, DatabaseType } from "../../config/Settings.ts"
import { InputError } from "../../std/InputError.ts"
import { makeBackend } from "../backends/makeBackend.ts"
import { rulesOfRows } from "../backends/rulesOfRows.ts"
import { FetchedSource, type KnownRules } from "./FetchedRules.ts"
import type { SourceParts } from "./makeHttpRules.ts"
import type { Subject } from "./Rule.ts"

export const makeFetchedRules = Effect.fnUntraced(function* (
  type: DatabaseType,
  settings: DatabaseSettings,
  known: KnownRules,
  parts: SourceParts
) {
  const backend = yield* makeBackend(type, settings[`auth_${type}`], parts)
  const { aclOnFailure: onFailure, aclRefreshMillis: refreshMillis, poolSize: fetches } = settings[`auth_${type}`]
  const find = Effect.fnUntraced(function* ({ address, certificateName, clientId, userName }: Subject) {
    const names = { address, certificateName, clientId, userName, certificateSubject: undefined, password: undefined }
    const rules = rulesOfRows(type, yield* backend.findRules(names))
    return rules instanceof InputError ? yield* Effect.fail({ message: `${type}: ${rules.reason}` }) : rules
  })
  return new FetchedSource({ name: type, find, onFailure, refreshMillis, fetches, known, parts })
})
