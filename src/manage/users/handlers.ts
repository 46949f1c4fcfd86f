// Lists, adds, changes and removes the built-in users, which the node keeps itself.
import { Effect, Semaphore } from "effect"
import { makeUser, userError } from "../../access/users/makeUser.ts"
import type { User } from "../../access/users/User.ts"
import { InputError } from "../../std/InputError.ts"
import { logRule } from "../accessRules/handlers.ts"
import { disconnectClients } from "../clients/handlers.ts"
import { asRefused, refuse, Refused } from "../errors.ts"
import { withinLimit } from "../pages.ts"
import { changedOrNotFound, commitChange, type Handlers, requireWritable } from "../server/Handlers.ts"
import { type ManagedNode, oncePerNode } from "../server/ManagedNode.ts"
import type { KeptUser, NewUser, UsersApi, UsersPage } from "./api.ts"
import { limitToOwnTopics } from "./limitToOwnTopics.ts"

export const handlers: Handlers<typeof UsersApi> = (node) => ({
  list: ({ query }) => Effect.succeed(listUsers(node, query.after ?? "", withinLimit(query.limit))),
  add: ({ payload }) => addUser(node, payload),
  password: ({ params: { name }, payload: { kick, password } }) =>
    changedOrNotFound(changeUser(node, name, { password }, kick), noUser(name)),
  remove: ({ params: { name }, query }) =>
    changedOrNotFound(removeUser(node, name, query.kick === "true"), noUser(name)),
  removeByQuery: ({ query: { kick, name } }) => changedOrNotFound(removeUser(node, name, kick === "true"), noUser(name))
})

const noUser = (name: string): string => `there is no user ${name}`

const asListed = ({ name, scram, superuser }: User): KeptUser => ({ name, superuser, scram: [...scram.keys()] })

/** Lists the users in the order of their names. It starts after the name `after` and omits the next `skip` users. */
export const listUsers = (
  { builtIn: { users } }: ManagedNode,
  after: string,
  limit: number,
  skip?: number
): UsersPage => ({
  total: users.size,
  users: users.page(after, limit, skip).map(asListed)
})

export const findUser = ({ builtIn }: ManagedNode, name: string): KeptUser | undefined => {
  const user = builtIn.users.find(name)
  return user && asListed(user)
}

export const addUser = Effect.fnUntraced(function* (node: ManagedNode, wanted: NewUser) {
  const { name, own_topics: ownTopics = false, password, superuser = false } = wanted
  yield* requireWritable(node)
  const { users } = node.builtIn
  const error = userError(name, password)
  if (error !== undefined) return yield* refuse(error)
  if (ownTopics && superuser) return yield* refuse("a superuser cannot be limited to its own topics")
  const user = yield* hashed(node, name, password, superuser)
  if (users.find(name) !== undefined) {
    return yield* new Refused({ message: `there is a user ${name} already`, code: "already_exists" })
  }
  if (users.isFull) return yield* refuse("there are auth_users.max_users users already")
  // The access rules come first, so the user never exists without them.
  const rules = ownTopics ? limitToOwnTopics(node, name) : []
  if (rules instanceof InputError) return yield* refuse(rules.reason)
  const { batch } = users.put(user)
  for (const number of rules) yield* logRule(node, "added", number)
  yield* commitChange(node, "user added", { user_name: name, superuser }, batch)
})

/** A missing field keeps its value. */
interface UserChange {
  readonly password?: string | undefined
  readonly superuser?: boolean | undefined
}

/** `kick` also disconnects the clients of this user. Returns false if the user does not exist. */
export const changeUser = Effect.fnUntraced(
  function* (node: ManagedNode, name: string, change: UserChange, kick = false) {
    yield* requireWritable(node)
    const { password, superuser } = change
    const { users } = node.builtIn
    const error = password === undefined ? undefined : userError(name, password)
    if (error !== undefined) return yield* refuse(error)
    if (users.find(name) === undefined) return false
    const fresh = password === undefined ? undefined : yield* hashed(node, name, password, false)
    const before = users.find(name)
    if (before === undefined) return false
    const { batch } = users.put({ ...before, ...fresh, superuser: superuser ?? before.superuser })
    yield* commitChange(node, password === undefined ? "user changed" : "user has a new password", {
      user_name: name,
      superuser,
      sent_away: kick ? disconnectUser(node, name) : undefined
    }, batch)
    return true
  }
)

/** Returns false if the user does not exist. */
export const removeUser = Effect.fnUntraced(function* (node: ManagedNode, name: string, kick = false) {
  yield* requireWritable(node)
  const removed = node.builtIn.users.remove(name)
  // Another node of the cluster may have removed the user already, but these clients are connected to this node.
  const sentAway = kick ? disconnectUser(node, name) : undefined
  if (removed === undefined) return false
  yield* commitChange(node, "user removed", { user_name: name, sent_away: sentAway }, removed.batch)
  return true
})

/** Hashing a password takes CPU time, so requests wait for each other. */
const hashingOf = oncePerNode(() => Semaphore.makeUnsafe(1))

const hashed = (node: ManagedNode, name: string, password: string, superuser: boolean): Effect.Effect<User, Refused> =>
  makeUser(name, password, superuser, node.builtIn.scram.settings).pipe(
    Effect.mapError(asRefused),
    hashingOf(node).withPermits(1)
  )

/** Returns how many clients were disconnected. */
const disconnectUser = (node: ManagedNode, name: string): number => {
  const byClientId = node.builtIn.settings().auth_users.key === "client_id"
  return disconnectClients(node, ({ clientId, subject }) => (byClientId ? clientId : subject.userName) === name)
}
