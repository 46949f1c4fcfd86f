// Lists, adds and removes bans.
import { Effect } from "effect"
import { type Ban, banKey, bannedId, banValue, shownBan } from "../../access/bans/Ban.ts"
import { latestTime } from "../../access/latestTime.ts"
import { parseName, qualifiedUserName } from "../../config/tenantNames.ts"
import { noTenant, refuse } from "../errors.ts"
import { lockOutsOfBan } from "../preview/lockOuts.ts"
import { previewChange, type PreviewingNode, unlessDryRun } from "../preview/previewChange.ts"
import { Author, CurrentPrincipal } from "../Principal.ts"
import { auditChange, awaitDisk, changedOrNotFound, type Handlers, requireWritable } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import { atMost, pageResponse } from "../server/pageResponse.ts"
import type { Ban as ListedBan, BansApi, NewBan } from "./api.ts"

type Needs = Parts<
  "auditLog" | "bans" | "builtIn" | "catchUp" | "clusteredNode" | "currentSettings" | "journal" | "scheduler"
>

export const handlers: Handlers<typeof BansApi, Needs & PreviewingNode> = (node) => ({
  list: ({ query }) => {
    const { list } = node.bans
    return pageResponse(node, "bans", query, () => ({
      entries: atMost(list.size, list.values()),
      nameOf: banKey,
      searchedOf: (ban) => shownBan(ban).value,
      keyOf: (ban) => query.sort === "value" ? ban.value : ban.since,
      matches: (ban) => isInForce(ban) && (query.tenant === undefined || isOfTenant(ban, query.tenant)),
      rowOf: asListed
    }))
  },
  add: Effect.fnUntraced(function* ({ payload, query }) {
    yield* requireWritable(node)
    const ban = yield* banOf(node, payload)
    const lockOuts = lockOutsOfBan(yield* CurrentPrincipal, ban)
    const preview = yield* previewChange(node, { ban: { kind: ban.kind, value: ban.value } }, lockOuts)
    const added = yield* unlessDryRun(query, preview, addBan(node, payload))
    return added === undefined ? { dry_run: true as const, preview } : { ...added, preview }
  }),
  remove: ({ query: { kind, tenant, value } }) =>
    changedOrNotFound(removeBan(node, kind, value, tenant), `no ban of ${kind} ${value}`)
})

const isInForce = ({ until }: Ban): boolean => Date.now() < until

const isOfTenant = (ban: Ban, tenant: string): boolean =>
  ban.kind === "user_name" ? ban.value.startsWith(qualifiedUserName(tenant, "")) : shownBan(ban).tenant === tenant

export const bansInForce = ({ bans }: Parts<"bans">): ReadonlyArray<ListedBan> =>
  [...bans.list.values()].filter(isInForce).map(asListed)

/** A ban with fixed times, in ms since 1970. */
interface DatedBan extends Omit<NewBan, "milliseconds"> {
  /** The time that lists show. The ban holds at once. */
  readonly since: number | undefined
  /** Infinity means that it never ends. */
  readonly until: number
  /** The source that lists show. The log also names the principal. */
  readonly by: string | undefined
}

const banOf = Effect.fnUntraced(function* (node: Needs, wanted: NewBan | DatedBan) {
  const { kind, reason, tenant, value: text } = wanted
  const author = yield* Author
  // No client has a name with half of a surrogate pair, and the store would change it.
  const value = text.isWellFormed() && text !== ""
    ? banValue(kind, yield* inTenant(node, kind, text, tenant))
    : undefined
  if (value === undefined) return yield* refuse(`${JSON.stringify(text.slice(0, 100))} is no ${kindNames[kind]}`)
  const present = Date.now()
  const { by = author, since = present, until } = "until" in wanted
    ? wanted
    : { until: present + (wanted.milliseconds ?? Infinity) }
  if (until <= present) return yield* refuse("the duration of a ban must be above 0")
  if (until > latestTime && until < Infinity) return yield* refuse("a ban must end by the year 9999, or never")
  if (reason.length + by.length > longestReason || !reason.isWellFormed() || !by.isWellFormed()) {
    return yield* refuse(`the reason and the source of a ban are text of at most ${longestReason} characters`)
  }
  return { kind, value, reason, by, since, until } satisfies Ban
})

/** Adds a ban, or replaces the ban of the same client id, user name or address. */
export const addBan = Effect.fnUntraced(function* (node: Needs, wanted: NewBan | DatedBan) {
  yield* requireWritable(node)
  const { bans } = node
  const ban = yield* banOf(node, wanted)
  const { kind, reason } = ban
  if (!bans.add(ban, yield* Author)) return yield* refuse("there are as many bans as bans.max_bans allows")
  yield* auditChange(node, "ban added", { kind, ...shownBan(ban), reason: reason || undefined })
  yield* awaitDisk(node, bans.changedIn)
  return asListed(ban)
})

/** Returns false if the ban does not exist. */
export const removeBan = Effect.fnUntraced(
  function* (node: Needs, kind: Ban["kind"], text: string, tenant?: string) {
    yield* requireWritable(node)
    const { bans } = node
    const value = banValue(kind, yield* inTenant(node, kind, text, tenant))
    if (value === undefined || !bans.remove(kind, value, yield* Author)) return false
    yield* auditChange(node, "ban removed", { kind, ...shownBan({ kind, value }) })
    yield* awaitDisk(node, bans.changedIn)
    return true
  }
)

const inTenant = Effect.fnUntraced(
  function* ({ builtIn }: Parts<"builtIn">, kind: Ban["kind"], text: string, name?: string) {
    if (name === undefined) return text
    if (kind === "address") return yield* refuse("the ban of an address holds for all tenants")
    const tenant = builtIn.tenants.keyOf(name)
    if (tenant === undefined) return yield* refuse(noTenant(name))
    return kind === "client_id" ? bannedId(text, tenant) : parseName(text, name).full
  }
)

const longestReason = 10_000

const kindNames = { client_id: "client id", user_name: "user name", address: "address or network" } as const

const asListed = (ban: Ban): ListedBan => ({
  ...ban,
  ...shownBan(ban),
  until: ban.until === Infinity ? null : ban.until
})
