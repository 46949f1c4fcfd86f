// Reads the node's own users, access rules (the rule source "built_in"), API keys, uploads and bans from the store at
// the start.
import { Effect } from "effect"
import { randomBytes } from "node:crypto"
import type { Bans } from "../../access/bans/Bans.ts"
import type { InForce } from "../../access/rules/Authorization.ts"
import { ApiKeys } from "../../access/keys/ApiKeys.ts"
import { RuleDatabase } from "../../access/rules/RuleDatabase.ts"
import { Scram } from "../../access/scram/Scram.ts"
import { UserDatabase } from "../../access/users/UserDatabase.ts"
import type { BuiltInAccess } from "../../manage/server/ManagedNode.ts"
import type { StoreFailure } from "../../store/Engine.ts"
import { loadersOf } from "../../store/ReplicatedRecords.ts"
import { recordState } from "../../store/StoredState.ts"
import { Uploads } from "../../access/uploads/Uploads.ts"
import type { Foundation } from "../makeFoundation.ts"
import type { DurableStore } from "../store/openStore.ts"

export const loadBuiltInAccess = Effect.fn("loadBuiltInAccess")(function* (
  { log, settings }: Foundation,
  store: DurableStore,
  inForce: InForce,
  bans: Bans
): Effect.fn.Return<BuiltInAccess, StoreFailure> {
  const { journal } = store
  let inUse = settings
  const rules = new RuleDatabase(journal, () => inUse.authorization.maxBuiltInRules, (changed) => {
    inForce.authorization = inForce.authorization.replacing(changed)
    inForce.replaced?.()
  })
  const users = new UserDatabase(journal, () => inUse.auth_users.maxUsers)
  const keys = new ApiKeys(journal)
  const uploads = new Uploads(settings.node, journal, log)
  const scram = new Scram(journal, settings.auth_scram, (name) => users.find(name), randomBytes(32))
  const state = recordState(store, loadersOf(rules, users, keys, scram, uploads, bans))
  yield* state.restore
  inForce.authorization = inForce.authorization.replacing(rules.set)
  return {
    rules,
    users,
    keys,
    uploads,
    scram,
    state,
    settings: () => inUse,
    change: (next) => {
      inUse = next
      scram.change(next.auth_scram)
    }
  }
})
