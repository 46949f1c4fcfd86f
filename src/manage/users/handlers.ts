// Lists, adds, changes and removes the built-in users, which the node keeps itself.
import { Effect } from "effect"
import { generatePassword } from "../../access/authentication/passwords/generatePassword.ts"
import { makeUser, type NewPassword, userError } from "../../access/users/makeUser.ts"
import { newNameError } from "../../access/users/nameError.ts"
import { isClientOfUser, type User } from "../../access/users/User.ts"
import { InputError } from "../../base/std/InputError.ts"
import { parseName, qualifiedUserName, tenantNameOf } from "../../config/tenantNames.ts"
import { hasMoreBytes } from "../../mqtt/Topic.ts"
import { logRule } from "../accessRules/handlers.ts"
import { disconnectClients } from "../clients/handlers.ts"
import { requireVersion } from "../cluster/requireVersion.ts"
import { asRefused, noTenant, refuse, Refused } from "../errors.ts"
import { withinLimit } from "../pages.ts"
import type { PreviewQuery } from "../preview/schemas.ts"
import { previewOf } from "../preview/Preview.ts"
import { previewChange, previewed, type PreviewingNode } from "../preview/previewChange.ts"
import { ownScope, type Scope, scopeOf, tenantField, wholeBroker } from "../Scope.ts"
import {
  auditInBulk,
  awaitDisk,
  changedOrNotFound,
  commitChange,
  type Handlers,
  logChange,
  orNotFound,
  requireWritable
} from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import { shareCheck } from "../server/shareCheck.ts"
import type { KeptUser, NewUser, UsersApi, UsersPage, UsersToGenerate, UserWithPassword } from "./api.ts"
import { limitToOwnTopics } from "./limitToOwnTopics.ts"
import { maxGeneratedUsers } from "./maxGeneratedUsers.ts"

type Needs = Parts<
  | "auditLog"
  | "budget"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "counters"
  | "currentSettings"
  | "journal"
  | "listeners"
  | "log"
  | "requestLimits"
  | "scheduler"
>

export const handlers: Handlers<typeof UsersApi, Needs & PreviewingNode> = (node) => {
  /** Runs a change of the stored user that the principal means. To a tenant, the users of others do not exist. */
  const ofUser = <E>(given: string, change: (name: string, scope: Scope) => Effect.Effect<boolean, E>) =>
    Effect.flatMap(ownScope, (scope) => {
      const name = scope.qualified(given)
      const user = node.builtIn.users.find(name)
      const isForeign = user !== undefined && !scope.includes(user.tenant)
      return Effect.as(changedOrNotFound(isForeign ? Effect.succeed(false) : change(name, scope), noUser(given)), name)
    })
  const find = Effect.fnUntraced(function* (given: string) {
    const scope = yield* ownScope
    const user = node.builtIn.users.find(scope.qualified(given))
    return { scope: scope.tenant, user: scope.includes(user?.tenant) ? user : undefined }
  })
  const remove = Effect.fnUntraced(function* (given: string, query: PreviewQuery & { kick?: string | undefined }) {
    const kick = query.kick === undefined ? undefined : query.kick === "true"
    const { scope, user } = yield* find(given)
    if (query.dry_run === "true") yield* orNotFound(user, noUser(given))
    const disconnects = kick ?? node.currentSettings.authentication.whenRevoked !== "keep"
    const preview = user === undefined
      ? previewOf([])
      : yield* previewChange(node, { scope, deletedUser: { name: user.name, disconnects } })
    return yield* previewed(query, preview, ofUser(given, (name, scope) => removeUser(node, name, kick, scope)))
  })
  /** Gives the new users of a tenant's principal its tenant. */
  const confined = Effect.fnUntraced(function* <A extends NewUser | UsersToGenerate>(wanted: A) {
    if (!(yield* ownScope).isConfined) return wanted
    const { tenant } = yield* scopeOf(node, wanted)
    if (wanted.own_topics === true) return yield* refuse("own_topics adds access rules, which only the operator may do")
    return { ...wanted, ...tenantField(tenant) }
  })
  return {
    list: Effect.fnUntraced(function* ({ query }) {
      const { after = "", limit, name, search = "" } = query
      const scope = yield* scopeOf(node, query)
      const { users } = node.builtIn
      if (name !== undefined) {
        const found = [users.find(scope.qualified(name)) ?? []].flat().filter(({ tenant }) => scope.includes(tenant))
        return { total: found.length, users: found.map(asListed) }
      }
      if (scope.tenant === undefined) return listUsers(node, after, withinLimit(limit), 0, search)
      const names = namesIn(node, scope, search)
      return { total: names.length, users: users.page(after, withinLimit(limit), 0, names).map(asListed) }
    }),
    generate: ({ payload }) =>
      Effect.flatMap(confined(payload), (wanted) => auditInBulk(node, generateUsers(node, wanted))),
    add: ({ payload }) => Effect.flatMap(confined(payload), (wanted) => addUser(node, wanted)),
    change: Effect.fnUntraced(function* ({ params, payload: { client_id: clientId, disabled: isDisabled }, query }) {
      yield* requireWritable(node)
      const { scope, user } = yield* find(params.name)
      const before = yield* orNotFound(user, noUser(params.name))
      const error = typeof clientId === "string" ? bindingError(node, before.name, clientId) : undefined
      if (error !== undefined) return yield* refuse(error)
      const change = { clientId, isDisabled }
      const users = [{ name: before.name, ...restrictionsAfter(before, change) }]
      const preview = yield* previewChange(node, { scope, users })
      return yield* previewed(query, preview, ofUser(params.name, (name) => changeUser(node, name, change)))
    }),
    password: ({ params, payload: { kick, password } }) =>
      Effect.asVoid(ofUser(params.name, (name, scope) => changeUser(node, name, { password }, kick, scope))),
    generatePassword: ({ params }) => {
      const generated = generatePassword()
      const change = ofUser(params.name, (name) => changeUser(node, name, { password: generated }))
      return Effect.map(change, (name) => ({ name, password: generated.password }))
    },
    kick: Effect.fnUntraced(function* ({ params }) {
      const scope = yield* ownScope
      const name = scope.qualified(params.name)
      yield* logChange(node, "clients of a user kicked", {
        user_name: name,
        sent_away: disconnectUser(node, scope, name)
      })
    }),
    remove: ({ params, query }) => remove(params.name, query),
    removeByQuery: ({ query }) => remove(query.name, query)
  }
}

/** The sorted names of a tenant's users. */
const namesIn = ({ builtIn: { users } }: Parts<"builtIn">, scope: Scope, search = ""): ReadonlyArray<string> => {
  const prefix = scope.qualified("")
  return users.namesWith(search).filter((name) => name.startsWith(prefix) && users.find(name)?.tenant === scope.tenant)
}

const noUser = (name: string): string => `there is no user ${name}`

const asListed = ({ clientId, isDisabled, name, scram, superuser, tenant }: User): KeptUser => ({
  name,
  superuser,
  scram: [...scram.keys()],
  ...isDisabled && { disabled: true },
  ...clientId !== undefined && { client_id: clientId },
  ...tenant && { tenant: tenantNameOf(tenant) }
})

/** Lists the users in the order of their names. It starts after the name `after` and omits the next `skip` users. */
export const listUsers = (
  { builtIn: { users } }: Parts<"builtIn">,
  after: string,
  limit: number,
  skip?: number,
  search = ""
): UsersPage => {
  const names = users.namesWith(search)
  return { total: names.length, users: users.page(after, limit, skip, names).map(asListed) }
}

export const findUser = ({ builtIn }: Parts<"builtIn">, name: string): KeptUser | undefined => {
  const user = builtIn.users.find(name)
  return user && asListed(user)
}

export const addUser = Effect.fnUntraced(function* (node: Needs, wanted: NewUser) {
  const { own_topics: ownTopics = false, password, superuser = false } = wanted
  const name = parseName(wanted.name, wanted.tenant).short
  yield* requireWritable(node)
  const error = newNameError(name) ?? userError(name, password)
  if (error !== undefined) return yield* refuse(error)
  const user = yield* inTenant(node, wanted.tenant, yield* hashed(node, name, password, superuser))
  yield* storeNewUsers(node, [user], ownTopics)
})

/** Gives a new user its tenant and its qualified name. */
const inTenant = Effect.fnUntraced(
  function* ({ builtIn }: Parts<"builtIn">, tenantName: string | undefined, user: User) {
    if (tenantName === undefined) return user
    const tenant = builtIn.tenants.keyOf(tenantName)
    if (tenant === undefined) return yield* refuse(noTenant(tenantName))
    return { ...user, name: qualifiedUserName(tenantName, user.name), tenant }
  }
)

const generateUsers = Effect.fnUntraced(function* (node: Needs, wanted: UsersToGenerate) {
  const { own_topics: ownTopics = false, superuser = false } = wanted
  const names = wanted.names.map((name) => parseName(name, wanted.tenant).short)
  yield* requireWritable(node)
  if (names.length === 0 || names.length > maxGeneratedUsers) return yield* refuse("a request takes 1 to 1,000 names")
  if (new Set(names).size < names.length) return yield* refuse("a name is repeated")
  const error = names.map(newNameError).find((one) => one !== undefined)
  if (error !== undefined) return yield* refuse(error)
  const made: Array<User> = []
  const users: Array<UserWithPassword> = []
  for (const name of names) {
    const generated = generatePassword()
    const user = yield* inTenant(node, wanted.tenant, yield* hashed(node, name, generated, superuser))
    made.push(user)
    users.push({ name: user.name, password: generated.password })
  }
  yield* storeNewUsers(node, made, ownTopics)
  return { users }
})

/** Adds all users, or none. */
const storeNewUsers = Effect.fnUntraced(function* (node: Needs, made: ReadonlyArray<User>, ownTopics: boolean) {
  const refusalOf = yield* shareCheck(node)
  const { tenants, users } = node.builtIn
  const refusal = refusalOf(made[0]?.tenant, [users, made])
  if (refusal !== undefined) return yield* refusal
  const limited = ownTopics ? made[0] : undefined
  if (limited?.superuser) return yield* refuse("a superuser cannot be limited to its own topics")
  if (ownTopics && made.length > 1) {
    return yield* refuse(`own topics are for one user at a time. For many, add one access rule that allows "%u/#".`)
  }
  const taken = made.find(({ name }) => users.find(name) !== undefined)
  if (taken !== undefined) {
    return yield* new Refused({ message: `there is a user ${taken.name} already`, code: "already_exists" })
  }
  const foreign = made.find(({ name, tenant }) => tenant === undefined && tenants.claimedBy(name) !== undefined)
  if (foreign !== undefined) {
    return yield* refuse(`the name ${foreign.name} belongs to a tenant. Give the tenant and the name separately`)
  }
  if (users.isFull) return yield* refuse("there are auth_users.max_users users already")
  if (!users.hasRoomForMore(made.length)) return yield* refuse("there would be more users than auth_users.max_users")
  // The access rules come first, so the user never exists without them.
  const rules = limited === undefined ? [] : limitToOwnTopics(node, limited.name, limited.tenant)
  if (rules instanceof InputError) return yield* refuse(rules.reason)
  const batch = made.map((user) => users.put(user).batch).at(-1)
  for (const number of rules) yield* logRule(node, "added", number)
  for (const { name, superuser } of made) yield* logChange(node, "user added", { user_name: name, superuser })
  yield* awaitDisk(node, batch)
})

/** A missing field keeps its value. */
interface UserChange {
  readonly password?: NewPassword | undefined
  readonly superuser?: boolean | undefined
  readonly isDisabled?: boolean | undefined
  /** Null allows every client id. */
  readonly clientId?: string | null | undefined
}

const restrictionsAfter = (before: User, { clientId, isDisabled }: UserChange) => ({
  isDisabled: isDisabled ?? before.isDisabled,
  clientId: clientId === null ? undefined : clientId ?? before.clientId
})

/** Says why the user cannot be bound to this client id. */
export const bindingError = ({ builtIn }: Parts<"builtIn">, name: string, clientId: string): string | undefined => {
  const { auth_users, connection } = builtIn.settings()
  if (clientId === "" || clientId.includes("\0") || !clientId.isWellFormed()) {
    return "a client id is text without U+0000"
  }
  if (hasMoreBytes(clientId, connection.maxClientIdLength)) {
    return "the client id is longer than connection.max_client_id_length"
  }
  return auth_users.key === "client_id" && clientId !== name
    ? `auth_users.key is "client_id", so the name of a user is its client id`
    : undefined
}

/** `kick` also disconnects the clients of this user. Returns false if the user does not exist. */
export const changeUser = Effect.fnUntraced(
  function* (node: Needs, name: string, change: UserChange, kick = false, scope = wholeBroker) {
    yield* requireWritable(node)
    const { clientId, isDisabled, password, superuser } = change
    const { users } = node.builtIn
    const error = (typeof password === "string" ? userError(name, password) : undefined) ??
      (typeof clientId === "string" ? bindingError(node, name, clientId) : undefined)
    if (error !== undefined) return yield* refuse(error)
    if (users.find(name) === undefined) return false
    const fresh = password === undefined ? undefined : yield* hashed(node, name, password, false)
    const refusalOf = yield* shareCheck(node)
    const before = users.find(name)
    if (before === undefined) return false
    const user = {
      ...before,
      ...fresh,
      superuser: superuser ?? before.superuser,
      ...restrictionsAfter(before, change)
    }
    // A tenant above its share can still disable a user and change a password.
    const refusal = typeof clientId === "string" ? refusalOf(user.tenant, [users, [user]]) : undefined
    if (refusal !== undefined) return yield* refusal
    const { batch } = users.put(user)
    yield* commitChange(node, password === undefined ? "user changed" : "user has a new password", {
      user_name: name,
      superuser,
      disabled: isDisabled,
      client_id: clientId === null ? "" : clientId,
      sent_away: kick ? disconnectUser(node, scope, name) : undefined
    }, batch)
    return true
  }
)

/**
 * Each node disconnects the clients of the user when it learns of the deletion (app/access/recheckClients.ts). If `kick`
 * is given, it overrides `authentication.when_revoked`. Returns false if the user does not exist.
 */
export const removeUser = Effect.fnUntraced(
  function* (node: Needs, name: string, kick?: boolean, scope = wholeBroker) {
    yield* requireWritable(node)
    const { deletions, settings, users } = node.builtIn
    // A member with a lower version records no epoch, so the sessions of a later user would count as this one's.
    const hasMarkers = users.find(name) === undefined ||
      (yield* Effect.isSuccess(requireVersion(node, "the marker of a deleted user")))
    const user = users.find(name)
    if (user !== undefined && hasMarkers) {
      const { clock } = node.scheduler
      deletions.add({
        name,
        ...user.tenant && { tenant: user.tenant },
        removed_at: clock.toSystemTime(clock.now()),
        epoch: deletions.nextEpoch(name),
        ...kick === false && { keeps_clients: true }
      }, scope.isConfined ? "tenant" : "operator")
    }
    const removed = users.remove(name)
    const disconnects = kick ?? (removed !== undefined && settings().authentication.whenRevoked !== "keep")
    // Another node of the cluster may have removed the user already, but these clients are connected to this node.
    const sentAway = disconnects ? disconnectUser(node, scope, name) : undefined
    if (removed === undefined) return false
    // With `kick`, all members get the request anyway.
    if (disconnects && kick === undefined && !hasMarkers) {
      yield* node.clusteredNode?.former.disconnectUser(name, scope.tenant) ?? Effect.void
    }
    yield* commitChange(node, "user removed", { user_name: name, sent_away: sentAway }, removed.batch)
    return true
  }
)

export const hashed = (
  node: Parts<"builtIn" | "requestLimits">,
  name: string,
  password: NewPassword,
  superuser: boolean
): Effect.Effect<User, Refused> =>
  makeUser(name, password, superuser, node.builtIn.scram.settings).pipe(
    Effect.mapError(asRefused),
    (making) => typeof password === "string" ? node.requestLimits.hashingUsers.withPermit(making) : making
  )

/** Returns how many clients were disconnected. */
const disconnectUser = (node: Parts<"builtIn" | "listeners">, scope: Scope, name: string): number => {
  const { key } = node.builtIn.settings().auth_users
  return disconnectClients(node, ({ subject }) => scope.includes(subject.tenant) && isClientOfUser(subject, name, key))
}
