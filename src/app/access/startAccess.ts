// Makes the parts of access control: access rules, the built-in users and rules, the authenticators of
// `[authentication]`, and bans.
import { Effect } from "effect"
import { randomBytes } from "node:crypto"
import { accountKind } from "../../access/accounts/Account.ts"
import { Logins } from "../../access/accounts/Logins.ts"
import { Bans } from "../../access/bans/Bans.ts"
import { ClientCertificates } from "../../access/certificates/ClientCertificates.ts"
import { rotationsIn } from "../../access/certificates/rotations.ts"
import { ApiKeys } from "../../access/keys/ApiKeys.ts"
import { Leaks } from "../../access/leaks/Leaks.ts"
import { Removals } from "../../access/removal/Removals.ts"
import { UserRemovals } from "../../access/removal/UserRemoval.ts"
import type { InForce } from "../../access/rules/Authorization.ts"
import { makeRulesReader, makeRulesReaderAlone } from "../../access/rules/makeRulesReader.ts"
import { RuleDatabase, ruleKind } from "../../access/rules/RuleDatabase.ts"
import { Scram } from "../../access/scram/Scram.ts"
import { ClientCas } from "../../access/tenants/ClientCas.ts"
import { fenceOf } from "../../access/tenants/sourceGrants.ts"
import { tenantKind } from "../../access/tenants/Tenant.ts"
import { TenantGate } from "../../access/tenants/TenantGate.ts"
import { Tenants } from "../../access/tenants/Tenants.ts"
import { KeptKeys } from "../../access/tokens/KeptKeys.ts"
import { Uploads } from "../../access/uploads/Uploads.ts"
import { userKind } from "../../access/users/User.ts"
import { UserDatabase } from "../../access/users/UserDatabase.ts"
import { UserDeletions } from "../../access/users/UserDeletions.ts"
import type { Settings } from "../../config/Settings.ts"
import type { LiveSettings } from "../../manage/config/LiveSettings.ts"
import { whyNoLocalLogins } from "../../manage/feature/LoginMethod.ts"
import type { BuiltInAccess } from "../../manage/server/NodeParts.ts"
import type { StoreFailure } from "../../store/Engine.ts"
import { lockReason } from "../../store/Losses.ts"
import { loadersOf, NamedRecords, NodeRecords } from "../../store/ReplicatedRecords.ts"
import { damageIn, recordState } from "../../store/StoredState.ts"
import { features } from "../features.ts"
import { ProgramParts } from "../ProgramParts.ts"
import { recordKinds } from "../recordKinds.ts"
import type { Foundation } from "../start/makeFoundation.ts"
import type { DurableStore } from "../store/openStore.ts"
import { startAuthentication } from "./startAuthentication.ts"

type AccessRules = Effect.Success<ReturnType<typeof readAccessRules>>
export type AccessControl = Readonly<Effect.Success<ReturnType<typeof startAccess>>>

export const readAccessRules = Effect.fn("readAccessRules")(function* (
  { clock: { now }, counters, log, onOverload, settings }: Foundation
) {
  const { accessRules } = yield* ProgramParts
  const read = yield* makeRulesReader({ log, counters, now, onOverload }, accessRules)
  const inForce: InForce = { authorization: yield* read(settings) }
  /** Access rules that are only tried must leave no warnings and no counts. */
  const tryOut = (next: Settings) =>
    Effect.flatMap(
      makeRulesReaderAlone,
      (readAlone) => Effect.map(readAlone(next), (read) => accessRules === undefined ? read : read.behind(accessRules))
    )
  return { read, tryOut, inForce }
})

/** Security fails closed: if access records or stored settings are lost, the node is locked. */
export const startAccess = Effect.fn("startAccess")(function* (
  foundation: Foundation,
  live: LiveSettings,
  rules: AccessRules,
  store: DurableStore
) {
  const { clock: { now }, counters, log, onOverload, settings } = foundation
  const { journal, losses } = store
  const bans = new Bans(settings.bans, { journal, counters, log, now: Date.now, downtimes: foundation.clock.downtimes })
  const builtIn = yield* loadBuiltInAccess(foundation, store, rules.inForce, bans)
  const locking = recordKinds.flatMap(({ damage, name }) => damage === "lock" ? name : [])
  if ((yield* damageIn("record", locking)(losses.all)).size > 0) {
    losses.lock()
    rules.inForce.lock = { allowed: false, file: undefined, line: 0, by: lockReason }
    losses.whenUnlocked(() => rules.inForce.lock = undefined)
  }
  const { tenants, tokenKeys, users } = builtIn
  yield* Effect.addFinalizer(() => Effect.sync(() => tokenKeys.save()))
  // If users are found by their client id, the user name is any text, and must not give a guesser further attempts.
  const sharesClientIds = () => tenants.size > 0 && builtIn.settings().auth_users.key !== "client_id"
  const claimedTenant = (userName: string | undefined) => sharesClientIds() ? tenants.claimedBy(userName) : undefined
  const parts = { log, counters, now, onOverload, tokenKeys, users, claimedTenant, sharesClientIds }
  const authentication = yield* startAuthentication(settings, parts)
  const systemTime = () => foundation.scheduler.clock.toSystemTime(now())
  authentication.inForce.tenantGate = new TenantGate({
    cas: builtIn.clientCas,
    tenants,
    users,
    settings: builtIn.settings,
    log,
    systemTime
  })
  const renewFence = () => {
    rules.inForce.fence = fenceOf(builtIn.settings())
    rules.inForce.authorization = rules.inForce.authorization.replacing(builtIn.rules.set)
  }
  // A first login may publish at once, so its fence has to stand before it.
  if (tenants.wereUsed || settings.tenants.createsAtLogin) renewFence()
  tenants.changed.listen(() => {
    if (rules.inForce.fence === undefined) renewFence()
  })
  builtIn.users.onChange.listen(authentication.forget)
  authentication.inForce.refusalOfUser = (client) => builtIn.users.refusalOf(client, builtIn.settings().auth_users.key)
  authentication.inForce.isBound = (client) => builtIn.users.isBound(client, builtIn.settings().auth_users.key)
  /** Reads the access rules again. They hold from the next packet on. If a file is invalid, the former ones stay. */
  const replaceRules = (next: Settings) =>
    Effect.map(rules.read(next), (read) => void (rules.inForce.authorization = read.replacing(builtIn.rules.set)))
  const tryOutRules = (next: Settings) =>
    Effect.map(rules.tryOut(next), (read): InForce => ({
      authorization: read.replacing(builtIn.rules.set),
      ...(rules.inForce.fence !== undefined || next.tenants.createsAtLogin) && { fence: fenceOf(next) }
    }))
  live.beforeChange(Effect.fnUntraced(function* ({ next, refuse }) {
    yield* Effect.catch(replaceRules(next), ({ errors }) => refuse("access rules", errors))
    builtIn.change(next)
    if (rules.inForce.fence !== undefined || next.tenants.createsAtLogin) renewFence()
    yield* Effect.catch(authentication.reload(next), ({ errors }) => refuse("authentication", errors))
  }))
  live.onChange((_, { next }) => bans.change(next.bans))
  return {
    rules,
    builtIn: { ...builtIn, passwords: authentication.passwords },
    authentication,
    bans,
    replaceRules,
    tryOutRules
  }
})

/** Reads the records of the state "access" from the store: users, access rules, API keys, bans and the others. */
const loadBuiltInAccess = Effect.fn("loadBuiltInAccess")(function* (
  { log, scheduler, settings }: Foundation,
  store: DurableStore,
  inForce: InForce,
  bans: Bans
): Effect.fn.Return<Omit<BuiltInAccess, "passwords">, StoreFailure> {
  const { journal } = store
  let inUse = settings
  const rules = new RuleDatabase(journal, () => ruleKind.limit(inUse))
  rules.onChange.listen((changed) => inForce.authorization = inForce.authorization.replacing(changed))
  const tenants = new Tenants(journal, () => tenantKind.limit(inUse))
  const removedUsers = new UserRemovals(journal)
  const deletions = new UserDeletions(journal, () => inUse.auth_users.key)
  const users = new UserDatabase(journal, () => userKind.limit(inUse))
  const keys = new ApiKeys(journal)
  const accounts = new NamedRecords(journal, accountKind, accountKind.limit)
  const allowsLocal = () => whyNoLocalLogins(features, inUse) === undefined
  const logins = new Logins(journal, { accounts, keys, allowsLocal }, scheduler.clock)
  const uploads = new Uploads(settings.node, journal, log)
  const clientCertificates = new ClientCertificates(journal)
  const leaks = new Leaks(journal, { certificates: clientCertificates, userKey: () => inUse.auth_users.key })
  const scram = new Scram(journal, settings.auth_scram, (name) => users.find(name), randomBytes(32))
  const own = [
    rules,
    tenants,
    removedUsers,
    deletions,
    users,
    keys,
    accounts,
    logins,
    ...features.flatMap(({ login }) => login?.makeRecords(journal, scheduler.clock) ?? []),
    scram,
    uploads,
    clientCertificates,
    clientCertificates.uses,
    leaks,
    bans
  ]
  const records = new NodeRecords(journal, recordKinds.filter(({ state }) => state === undefined), () => inUse, own)
  const removals = new Removals({ tenants, users: removedUsers, journal, clock: scheduler.clock })
  const state = recordState(store, { ...loadersOf(...records.all), ...removals.loaders })
  yield* state.restore
  removals.begin()
  const clientCas = followCas(uploads, clientCertificates)
  inForce.authorization = inForce.authorization.replacing(rules.set)
  return {
    rules,
    tenants,
    removals,
    deletions,
    leaks,
    users,
    keys,
    accounts,
    logins,
    uploads,
    clientCas,
    clientCertificates,
    scram,
    tokenKeys: new KeptKeys(isInMemory(settings) ? undefined : settings.node.dataDir, log),
    records,
    state,
    settings: () => inUse,
    change: (next) => {
      inUse = next
      scram.change(next.auth_scram)
    }
  }
})

const isInMemory = ({ store }: Foundation["settings"]): boolean =>
  store.durability === "memory" || store.engine === "memory"

/** The uploads say which CAs are the broker's own, and which of these are distrusted. */
const followCas = (uploads: Uploads, clientCertificates: ClientCertificates): ClientCas => {
  const applyDistrust = () => clientCertificates.distrust(rotationsIn(uploads.all()))
  applyDistrust()
  uploads.follow(applyDistrust)
  const clientCas = new ClientCas(() => uploads.all())
  uploads.follow(() => clientCas.forget())
  return clientCas
}
