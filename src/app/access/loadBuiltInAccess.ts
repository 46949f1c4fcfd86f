// Reads the node's own users and access rules (the rule source "built_in") from the store at the start. A record that
// cannot be read stays in the store, and the log names it.
import { Effect } from "effect"
import { randomBytes } from "node:crypto"
import type { InForce } from "../../access/rules/Authorization.ts"
import { keyKind, keyOf } from "../../access/keys/ApiKey.ts"
import { ApiKeys } from "../../access/keys/ApiKeys.ts"
import { RuleDatabase, ruleKind } from "../../access/rules/RuleDatabase.ts"
import { Scram, scramKind } from "../../access/scram/Scram.ts"
import { userKind, userOf } from "../../access/users/User.ts"
import { UserDatabase } from "../../access/users/UserDatabase.ts"
import type { Settings } from "../../config/Settings.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { RecordRow, StoreFailure } from "../../store/Engine.ts"
import { Uploads } from "../../access/uploads/Uploads.ts"
import type { DurableStore } from "../store/openStore.ts"

export interface BuiltInAccess {
  readonly users: UserDatabase
  readonly scram: Scram
  readonly rules: RuleDatabase
  /** The keys for the HTTP API. */
  readonly keys: ApiKeys
  /** The certificates and keys that stored settings name. */
  readonly uploads: Uploads
  /** Returns the settings in force. */
  readonly settings: () => Settings
  /** Called at each reload. It is also called at the start, once all parts that listen for changes exist. */
  readonly change: (settings: Settings) => void
}

export const loadBuiltInAccess = Effect.fn("loadBuiltInAccess")(function* (
  settings: Settings,
  { engine, journal }: DurableStore,
  inForce: InForce,
  log: EventLog
): Effect.fn.Return<BuiltInAccess, StoreFailure> {
  let inUse = settings
  const rules = new RuleDatabase(journal, () => inUse.authorization.maxBuiltInRules, (changed) => {
    inForce.authorization = inForce.authorization.replacing(changed)
    inForce.replaced?.()
  })
  const unreadable = ({ key, kind }: RecordRow) => log.error("store: a record cannot be read", { kind, key })
  if (engine !== undefined) {
    yield* eachRecord(engine, ruleKind, (row) => {
      if (!rules.load(row.key, row.value)) unreadable(row)
    })
  }
  inForce.authorization = inForce.authorization.replacing(rules.set)
  const users = new UserDatabase(journal, () => inUse.auth_users.maxUsers)
  if (engine !== undefined) {
    yield* eachRecord(engine, userKind, (row) => {
      const user = userOf(row.key, row.value)
      if (user === undefined) unreadable(row)
      else users.load(user)
    })
  }
  const keys = new ApiKeys(journal)
  if (engine !== undefined) {
    yield* eachRecord(engine, keyKind, (row) => {
      const key = keyOf(row.key, row.value)
      if (key === undefined) unreadable(row)
      else keys.load(key)
    })
  }
  const [row] = engine === undefined ? [] : yield* engine.readRecords(scramKind, "", 1)
  const scram = new Scram(settings.auth_scram, (name) => users.find(name), row?.value ?? randomBytes(32))
  let isKept = row !== undefined
  return {
    rules,
    users,
    keys,
    uploads: yield* Uploads.load(settings, { engine, journal }, log),
    scram,
    settings: () => inUse,
    change: (next) => {
      inUse = next
      scram.settings = next.auth_scram
      if (isKept || next.auth_scram.mechanisms.length === 0) return
      isKept = true
      journal.putRecord(scramKind, saltsKey, scram.secret)
    }
  }
})

const saltsKey = "salts"
