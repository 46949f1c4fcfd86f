// Reads the node's own users, access rules (the rule source "built_in"), API keys, uploads and bans from the store at
// the start.
import { Effect } from "effect"
import { randomBytes } from "node:crypto"
import { decodeBan } from "../../access/bans/Ban.ts"
import { banRecords, type Bans } from "../../access/bans/Bans.ts"
import type { InForce } from "../../access/rules/Authorization.ts"
import { keyKind, keyOf } from "../../access/keys/ApiKey.ts"
import { ApiKeys } from "../../access/keys/ApiKeys.ts"
import { RuleDatabase, ruleKind } from "../../access/rules/RuleDatabase.ts"
import { Scram, scramKind } from "../../access/scram/Scram.ts"
import { userKind, userOf } from "../../access/users/User.ts"
import { UserDatabase } from "../../access/users/UserDatabase.ts"
import { uploadKind } from "../../config/guard/filesFolder.ts"
import type { BuiltInAccess } from "../../manage/server/ManagedNode.ts"
import type { StoreFailure } from "../../store/Engine.ts"
import { loader, recordState } from "../../store/StoredState.ts"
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
  const scram = new Scram(settings.auth_scram, (name) => users.find(name), randomBytes(32))
  let isKept = false
  const state = recordState(store, {
    [ruleKind]: ({ key, value }) => rules.load(key, value),
    [userKind]: loader(userOf, (user) => users.load(user)),
    [keyKind]: loader(keyOf, (key) => keys.load(key)),
    [scramKind]: ({ value }) => isKept = scram.take(value),
    [uploadKind]: uploads.load,
    [banRecords]: loader((_, value) => decodeBan(value), (ban) => bans.restore(ban))
  })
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
      scram.settings = next.auth_scram
      if (isKept || next.auth_scram.mechanisms.length === 0) return
      isKept = true
      journal.putRecord(scramKind, saltsKey, scram.secret)
    }
  }
})

const saltsKey = "salts"
