// Lists, adds, changes and removes the accounts of operators.
import { Effect, Semaphore } from "effect"
import { accountNameError, accountPasswordError, hashAccountPassword } from "../../access/accounts/Account.ts"
import { maxAccounts } from "../../access/accounts/Accounts.ts"
import type { LogFields } from "../../metrics/EventLog.ts"
import { awaitReplicas } from "../cluster/awaitReplicas.ts"
import { asRefused, refuse, Refused } from "../errors.ts"
import { commitChange, type Handlers, orNotFound, requireWritable } from "../server/Handlers.ts"
import { oncePerNode } from "../server/ManagedNode.ts"
import { pageResponse } from "../server/pageResponse.ts"
import type { AccountsApi } from "./api.ts"

/** Hashing a password takes CPU time, so requests wait for each other. */
const hashingOf = oncePerNode(() => Semaphore.makeUnsafe(1))

const noAccount = (name: string): string => `there is no account ${name}`

export const handlers: Handlers<typeof AccountsApi> = (node) => {
  const { accounts } = node.builtIn
  const hashed = Effect.fnUntraced(function* (password: string) {
    const error = accountPasswordError(password)
    if (error !== undefined) return yield* refuse(error)
    return yield* hashAccountPassword(password).pipe(Effect.mapError(asRefused), hashingOf(node).withPermits(1))
  })
  /** The next request may reach another node. */
  const commit = (message: string, fields: LogFields, batch: number) =>
    Effect.andThen(commitChange(node, message, fields, batch), Effect.promise(() => awaitReplicas(node.clusteredNode)))
  return {
    list: ({ query }) =>
      pageResponse(node, "accounts", query, () => ({
        entries: accounts.all(),
        nameOf: ({ name }) => name,
        rowOf: ({ name, role, since }) => ({ name, role, since })
      })),
    add: Effect.fnUntraced(function* ({ payload: { name, password, role = "administrator" } }) {
      yield* requireWritable(node)
      const error = accountNameError(name)
      if (error !== undefined) return yield* refuse(error)
      const passwordHash = yield* hashed(password)
      if (accounts.find(name) !== undefined) {
        return yield* new Refused({ message: `there is an account ${name} already`, code: "already_exists" })
      }
      if (accounts.isFull) return yield* refuse(`there are ${maxAccounts} accounts already`)
      const { batch } = accounts.put({ name, passwordHash, role, since: Date.now() })
      yield* commit("account added", { account: name, role }, batch)
    }),
    password: Effect.fnUntraced(function* ({ params: { name }, payload }) {
      yield* requireWritable(node)
      const passwordHash = yield* hashed(payload.password)
      const account = yield* orNotFound(accounts.find(name), noAccount(name))
      const { batch } = accounts.put({ ...account, passwordHash })
      yield* commit("account has a new password", { account: name }, batch)
    }),
    remove: Effect.fnUntraced(function* ({ params: { name } }) {
      yield* requireWritable(node)
      const { batch } = yield* orNotFound(accounts.remove(name), noAccount(name))
      yield* commit("account removed", { account: name }, batch)
    })
  }
}
