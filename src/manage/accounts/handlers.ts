// Lists, adds, changes and removes the accounts of operators and tenants.
import { Effect } from "effect"
import {
  type Account,
  accountNameError,
  accountPasswordError,
  hashAccountPassword
} from "../../access/accounts/Account.ts"
import { principalNameOf } from "../../access/accounts/Logins.ts"
import type { LogFields } from "../../metrics/EventLog.ts"
import { callerIsTold } from "../../metrics/generalAlerts.ts"
import { awaitReplicas } from "../cluster/awaitReplicas.ts"
import { asRefused, refuse, Refused } from "../errors.ts"
import { removeKeysOf } from "../keys/creators.ts"
import { lockOutsOfAccount, lockOutsOfRole } from "../preview/lockOuts.ts"
import { previewOf } from "../preview/Preview.ts"
import { previewed } from "../preview/previewChange.ts"
import { CurrentPrincipal } from "../Principal.ts"
import { ownScope, scopeOf, tenantField } from "../Scope.ts"
import {
  awaitDisk,
  commitChange,
  type Handlers,
  logChange,
  logRequest,
  orNotFound,
  requireWritable
} from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import { pageResponse } from "../server/pageResponse.ts"
import { shareCheck } from "../server/shareCheck.ts"
import { verifyAccount } from "../server/verifyAccount.ts"
import type { AccountsApi } from "./api.ts"

type Needs = Parts<
  | "auditLog"
  | "authentication"
  | "budget"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "counters"
  | "currentSettings"
  | "journal"
  | "log"
  | "requestLimits"
  | "scheduler"
  | "services"
>

const noAccount = (name: string): string => `there is no account ${name}`

const whyUnverified = {
  paused: "there were too many wrong passwords from this address or for this account. Try again later",
  busy: "too many passwords wait to be checked. Try again",
  "unknown account": "the account was deleted",
  "wrong password": "the present password is wrong"
} as const

export const handlers: Handlers<typeof AccountsApi, Needs> = (node) => {
  const { accounts } = node.builtIn
  const hashed = Effect.fnUntraced(function* (password: string) {
    const error = accountPasswordError(password)
    if (error !== undefined) return yield* refuse(error)
    const turns = node.requestLimits.hashingAccounts[(yield* ownScope).isConfined ? "tenants" : "operator"]
    return yield* hashAccountPassword(password).pipe(Effect.mapError(asRefused), turns.withPermits(1))
  })
  /** The next request may reach another node. */
  const commit = (message: string, fields: LogFields, batch?: number) =>
    Effect.andThen(commitChange(node, message, fields, batch), Effect.promise(() => awaitReplicas(node.clusteredNode)))
  const find = Effect.fnUntraced(function* (name: string) {
    const scope = yield* ownScope
    const account = accounts.find(scope.qualified(name))
    return yield* orNotFound(scope.includes(account?.tenant) ? account : undefined, noAccount(name))
  })
  return {
    list: Effect.fnUntraced(function* ({ query }) {
      const scope = yield* scopeOf(node, query)
      return yield* pageResponse(node, "accounts", query, () => ({
        entries: accounts.all(),
        nameOf: ({ name }) => name,
        matches: ({ tenant }) => scope.includes(tenant),
        rowOf: ({ name, role, since, tenant }) => ({ name, ...tenantField(tenant), role, since })
      }))
    }),
    add: Effect.fnUntraced(function* ({ payload }) {
      yield* requireWritable(node)
      const scope = yield* scopeOf(node, payload)
      const error = accountNameError(scope.unqualified(payload.name))
      if (error !== undefined) return yield* refuse(error)
      const [name, tenant, role] = [scope.qualified(payload.name), scope.tenant, payload.role ?? "administrator"]
      const passwordHash = yield* hashed(payload.password)
      const refusalOf = yield* shareCheck(node)
      // The account of a removed tenant of that name gives way.
      const former = accounts.find(name)
      if (former !== undefined && former.tenant === tenant) {
        return yield* new Refused({ message: `there is an account ${name} already`, code: "already_exists" })
      }
      const account: Account = { name, ...tenant && { tenant }, passwordHash, role, since: Date.now() }
      const refusal = refusalOf(tenant, [accounts, [account]])
      if (refusal !== undefined) return yield* refusal
      const { batch } = accounts.put(account)
      yield* commit("account added", { account: name, role }, batch)
    }),
    password: Effect.fnUntraced(function* ({ params: { name }, payload }) {
      yield* requireWritable(node)
      const passwordHash = yield* hashed(payload.password)
      const account = yield* find(name)
      const { batch } = accounts.put({ ...account, passwordHash })
      yield* commit("account has a new password", { account: account.name }, batch)
    }),
    role: Effect.fnUntraced(function* ({ params, payload: { role }, query }) {
      yield* requireWritable(node)
      const account = yield* find(params.name)
      const lock_outs = role === account.role ? [] : lockOutsOfRole(node, yield* CurrentPrincipal, account)
      return yield* previewed(
        query,
        previewOf([], { lock_outs }),
        Effect.suspend(() =>
          commit("account has a new role", { account: account.name, role }, accounts.put({ ...account, role }).batch)
        )
      )
    }),
    ownPassword: Effect.fnUntraced(function* ({ payload }) {
      const { name: principal, role, subject: { address = "" } } = yield* CurrentPrincipal
      const name = /^account (.+)/.exec(principal)?.[1]
      if (name === undefined) return yield* refuse(`${principal} is no account, so it has no password to change`)
      yield* requireWritable(node)
      const verified = yield* verifyAccount(node, { name, password: payload.present_password }, address)
      if (typeof verified === "string") {
        node.services.log.warning(
          "new password refused",
          { reason: verified, account: name, peer: address },
          callerIsTold
        )
        return yield* refuse(whyUnverified[verified])
      }
      const passwordHash = yield* hashed(payload.password)
      // An administrator may have reset or deleted the account during the two hashes.
      if (accounts.find(name) !== verified) return yield* refuse("the account has just changed. Log in again")
      const { batch } = accounts.put({ ...verified, passwordHash })
      // The audit log is bounded, and a viewer must not be able to displace its entries.
      yield* (role === "administrator" ? logChange : logRequest)(node, "account has a new password", { account: name })
      yield* awaitDisk(node, batch)
      yield* Effect.promise(() => awaitReplicas(node.clusteredNode))
    }),
    remove: Effect.fnUntraced(function* ({ params, query }) {
      yield* requireWritable(node)
      const account = yield* find(params.name)
      const { name } = account
      const preview = previewOf([], { lock_outs: lockOutsOfAccount(node, yield* CurrentPrincipal, account) })
      return yield* previewed(
        query,
        preview,
        Effect.gen(function* () {
          yield* orNotFound(accounts.remove(name), noAccount(name))
          if (query.keys === "delete") {
            yield* removeKeysOf(node, yield* ownScope, principalNameOf({ by: "account", name }))
          }
          yield* commit("account removed", { account: name })
        })
      )
    })
  }
}
