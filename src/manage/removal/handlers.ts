// Previews and begins the removal of a tenant or a user.
// Invariant: the marker and the changes of named.ts are in one batch. The rest follows from the marker, on every node.
import { Effect } from "effect"
import { nameError, newNameError } from "../../access/users/nameError.ts"
import { until } from "../../base/otp/until.ts"
import { increment } from "../../base/std/collections.ts"
import { type TenantKey, tenantNameIn } from "../../config/tenantNames.ts"
import { awaitReplicas } from "../cluster/awaitReplicas.ts"
import type { Missing } from "../combining.ts"
import { refuse } from "../errors.ts"
import { CurrentPrincipal } from "../Principal.ts"
import { Scope } from "../Scope.ts"
import { auditInBulk, commitChange, type Handlers, orNotFound, requireWritable } from "../server/Handlers.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"
import { shareCheck } from "../server/shareCheck.ts"
import type { RemovalApi } from "./api.ts"
import { type NamedChange, namingTenant, namingUser } from "./named.ts"
import { removalProgress } from "./purge.ts"
import { Sweep } from "./Sweep.ts"
import { Target } from "./Target.ts"

type Needs = Parts<
  | "auditLog"
  | "budget"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "counters"
  | "currentSettings"
  | "extensions"
  | "features"
  | "journal"
  | "log"
  | "requestLimits"
  | "scheduler"
  | "services"
  | "sessions"
  | "trafficWatch"
>

const waitMillis = 5_000
const pollMillis = 50

// oxlint-disable-next-line no-restricted-properties -- Other nodes compare a marker with their system clocks.
const systemTime = () => Date.now()

export const handlers: Handlers<typeof RemovalApi, Needs> = (node) => ({
  previewTenant: Effect.fnUntraced(function* ({ params: { name } }) {
    const key = yield* findTenant(node, name)
    return {
      name,
      confirm: key,
      counts: yield* count(node, Target.ofTenant(node, key), yield* namingTenant(node, key))
    }
  }),
  removeTenant: Effect.fnUntraced(function* ({ params: { name }, query: { confirm } }) {
    yield* requireWritable(node)
    const key = yield* findTenant(node, name)
    const changes = yield* namingTenant(node, key)
    // The key also keeps a repeated request from removing a later tenant of that name.
    if (confirm !== key || !node.builtIn.tenants.isCurrent(key)) return yield* unconfirmed
    node.builtIn.tenants.remove(name, systemTime())
    yield* commit(node, changes, "tenant removed", { tenant: name })
    return { name, pending: yield* awaitNodes(node) }
  }),
  previewUser: Effect.fnUntraced(function* ({ query }) {
    const { changes, name, tenant } = yield* findUser(node, query.name)
    return {
      name: query.name,
      confirm: query.name,
      counts: yield* count(node, Target.ofUser(node, name, tenant), changes)
    }
  }),
  removeUser: Effect.fnUntraced(function* ({ query }) {
    yield* requireWritable(node)
    const { changes, name, tenant } = yield* findUser(node, query.name)
    if (query.confirm !== query.name) return yield* unconfirmed
    const { tenant: own } = yield* CurrentPrincipal
    if (own !== undefined && !takeRemoval(node, own)) {
      return yield* refuse(
        `a tenant can remove ${removalsPerMinute} users with their data in a minute. Try again later.`
      )
    }
    const marker = { name, ...tenant && { tenant }, removed_at: systemTime() }
    const refusalOf = yield* shareCheck(node)
    // The marker of a stored user takes the place of its record, so a tenant above its share can still remove one.
    if (own !== undefined && node.builtIn.users.find(name) === undefined) {
      const error = newNameError(new Scope(own).unqualified(name))
      const refusal = error === undefined ? refusalOf(own, [node.builtIn.removals.users, [marker]]) : refuse(error)
      if (refusal !== undefined) return yield* refusal
    }
    node.builtIn.removals.users.add(marker, own === undefined ? "operator" : "tenant")
    yield* commit(node, changes, "user removed with its data", { user_name: name })
    const pending = yield* awaitNodes(node)
    return { name: query.name, pending }
  })
})

/** Each removal makes all nodes search their data. */
const removalsPerMinute = 30

const takeRemoval = (node: Parts<"requestLimits" | "services">, tenant: TenantKey): boolean => {
  const [minute, { now }] = [node.requestLimits.removalMinute, node.services.scheduler]
  if (now >= minute.endsAt) Object.assign(minute, { endsAt: now + 60_000, removals: new Map() })
  increment(minute.removals, tenant)
  return (minute.removals.get(tenant) ?? 0) <= removalsPerMinute
}

const unconfirmed = Effect.suspend(() =>
  refuse("nothing was removed. Ask for the preview, and pass its value of confirm.")
)

const findTenant = ({ builtIn }: Parts<"builtIn">, name: string) =>
  orNotFound(builtIn.tenants.keyOf(name), `there is no tenant ${name}`)

/** The user may be deleted already. The first level of its name then tells its tenant. */
const findUser = Effect.fnUntraced(
  function* (node: Parts<"auditLog" | "builtIn" | "log" | "scheduler" | "services">, given: string) {
    const { tenants, users } = node.builtIn
    const { tenant: own } = yield* CurrentPrincipal
    const name = new Scope(own).qualified(given)
    const error = nameError(name)
    if (error !== undefined) return yield* refuse(error)
    const user = users.find(name)
    const tenant: TenantKey | undefined = user === undefined ? tenants.keyOf(tenantNameIn(name) ?? "") : user.tenant
    yield* orNotFound(own === undefined || own === tenant || undefined, `there is no user ${given}`)
    return { name, tenant, changes: yield* namingUser(node, name, tenant, own === undefined) }
  }
)

const count = Effect.fnUntraced(function* (node: Needs, target: Target, changes: ReadonlyArray<NamedChange>) {
  // Only a deletion waits for the store.
  const counts = yield* Effect.orDie(new Sweep(node, target, "count").run)
  for (const { item } of changes) increment(counts, item)
  return Object.fromEntries(counts)
})

const commit = (
  node: Parts<"auditLog" | "journal" | "log" | "services">,
  changes: ReadonlyArray<NamedChange>,
  message: string,
  fields: Record<string, string>
) => {
  const entries = changes.flatMap(({ apply }) => apply() ?? [])
  const audit = Effect.andThen(Effect.all(entries, { discard: true }), commitChange(node, message, fields))
  return Effect.uninterruptible(auditInBulk(node, audit))
}

/** Returns the nodes that have not finished in time. */
const awaitNodes = Effect.fnUntraced(function* (node: Parts<"clusteredNode" | "currentSettings" | "services">) {
  const { clusteredNode, services: { removals } } = node
  const peers = new Set([...clusteredNode?.otherNodes.workers ?? [], ...clusteredNode?.otherNodes.members() ?? []])
  const pending = new Map<string, Missing>(
    [nodeName(node), ...peers].map((one) => [one, { node: one, reason: "it is still deleting" }])
  )
  const awaitPeer = Effect.fnUntraced(function* (peer: string) {
    while (clusteredNode !== undefined) {
      const result = yield* Effect.promise(() => clusteredNode.requests.ask(removalProgress, peer, undefined))
      if ("error" in result) return void pending.set(peer, { node: peer, reason: result.reason })
      if (result.response === 0) return void pending.delete(peer)
      yield* Effect.sleep(pollMillis)
    }
  })
  const all = Effect.gen(function* () {
    yield* Effect.promise(() => awaitReplicas(clusteredNode))
    yield* Effect.forEach(peers, awaitPeer, { concurrency: "unbounded" })
  })
  const own = Effect.map(until(() => removals.unfinished.length === 0), () => pending.delete(nodeName(node)))
  yield* Effect.timeoutOption(Effect.all([own, all], { concurrency: 2 }), waitMillis)
  return [...pending.values()]
})
