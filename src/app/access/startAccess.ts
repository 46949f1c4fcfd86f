// Makes the parts of access control: access rules, the built-in users and rules, the authenticators of
// `[authentication]`, and bans.
import { Effect, type Scope } from "effect"
import type { AuthenticationInvalid } from "../../access/authentication/makeAuthenticators.ts"
import { decodeBan } from "../../access/bans/Ban.ts"
import { banRecords, Bans } from "../../access/bans/Bans.ts"
import type { InForce } from "../../access/rules/Authorization.ts"
import type { RulesInvalid } from "../../access/rules/loadRules.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine, StoreFailure } from "../../store/Engine.ts"
import type { Foundation } from "../makeFoundation.ts"
import type { DurableStore } from "../store/openStore.ts"
import { type BuiltInAccess, loadBuiltInAccess } from "./loadBuiltInAccess.ts"
import { makeRulesReader, type ReadRules } from "./makeRulesReader.ts"
import { type ReloadableAuthentication, startAuthentication } from "./startAuthentication.ts"

export interface AccessRules {
  readonly inForce: InForce
  /** Reads the sources of `[authorization]` again, for a reload. */
  readonly read: ReadRules
}

export interface AccessControl {
  readonly rules: AccessRules
  readonly builtIn: BuiltInAccess
  readonly authentication: ReloadableAuthentication
  readonly bans: Bans
}

export const readAccessRules = Effect.fn("readAccessRules")(function* (
  { clock: { now }, counters, log, settings }: Foundation
): Effect.fn.Return<AccessRules, RulesInvalid, Scope.Scope> {
  const read = yield* makeRulesReader({ log, counters, now })
  return { read, inForce: { authorization: yield* read(settings) } }
})

export const startAccess = Effect.fn("startAccess")(function* (
  { clock: { now }, counters, log, settings }: Foundation,
  rules: AccessRules,
  store: DurableStore
): Effect.fn.Return<AccessControl, AuthenticationInvalid | StoreFailure, Scope.Scope> {
  const builtIn = yield* loadBuiltInAccess(settings, store, rules.inForce, log)
  const authentication = yield* startAuthentication(settings, { log, counters, now, users: builtIn.users })
  builtIn.users.onChange = authentication.forget
  const bans = new Bans(settings.bans, { journal: store.journal, counters, log, now: Date.now })
  if (store.engine !== undefined) yield* loadBans(store.engine, bans)
  return { rules, builtIn, authentication, bans }
})

/**
 * Reads the bans from the store when the broker starts. A ban that cannot be read is not in force, and the log names
 * its record.
 */
const loadBans = Effect.fn("loadBans")(
  function* (engine: Engine, bans: Bans): Effect.fn.Return<void, StoreFailure> {
    const unreadable: Array<string> = []
    yield* eachRecord(engine, banRecords, ({ key, value }) => {
      const ban = decodeBan(value)
      if (ban === undefined) unreadable.push(key)
      else bans.restore(ban)
    })
    for (const key of unreadable) {
      yield* Effect.logWarning("a ban in the store cannot be read and is not in force", { key })
    }
  }
)
