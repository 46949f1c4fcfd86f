// Makes the source of access rules of a database from its table of settings. If one row has an error, none of the
// client's rows count.
import { Effect, type FileSystem, type Scope } from "effect"
import type { DatabaseSettings, DatabaseType } from "../../config/Settings.ts"
import { InputError } from "../../std/InputError.ts"
import { makeBackend } from "../backends/makeBackend.ts"
import type { Backend } from "../backends/Backend.ts"
import { rulesOfRows } from "../backends/rulesOfRows.ts"
import { FetchedSource, type KnownRules } from "./FetchedRules.ts"
import type { SourceParts } from "./HttpRules.ts"
import type { RuleFile, Subject } from "./Rule.ts"

export const makeFetchedRules = (
  type: DatabaseType,
  settings: DatabaseSettings,
  known: KnownRules,
  parts: SourceParts
): Effect.Effect<FetchedSource, ReadonlyArray<string>, Scope.Scope | FileSystem.FileSystem> =>
  Effect.map(makeBackend(type, settings[`auth_${type}`], parts), (backend) => {
    const { aclOnFailure: onFailure, aclRefreshMillis: refreshMillis, poolSize: fetches } = settings[`auth_${type}`]
    const find = (subject: Subject) => rulesOf(backend, subject)
    return new FetchedSource({ name: type, find, onFailure, refreshMillis, fetches, known, parts })
  })

const rulesOf = (
  backend: Backend,
  { address, certificateName, clientId, userName }: Subject
): Effect.Effect<RuleFile, { readonly message: string }> => {
  const names = { address, certificateName, clientId, userName, certificateSubject: undefined, password: undefined }
  return Effect.flatMap(backend.findRules(names), (rows) => {
    const rules = rulesOfRows(backend.name, rows)
    return rules instanceof InputError
      ? Effect.fail({ message: `${backend.name}: ${rules.reason}` })
      : Effect.succeed(rules)
  })
}
