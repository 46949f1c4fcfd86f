// Opens a cursor for the range that a request names. Pages, exports and charts all begin here.
// Invariant: each open range counts against the share of its principal, until its scope ends.
import { Effect } from "effect"
import { admitsPrincipal, shareOf } from "../../broker/http/principalLimits.ts"
import { allTopics } from "../../broker/stream/log/items.ts"
import { Position } from "../../broker/stream/reading/Position.ts"
import type { CursorOptions } from "../../broker/stream/reading/StreamCursor.ts"
import { parseStart, parseTime, startForms } from "../../broker/stream/streamFilter.ts"
import { tenantStreamName } from "../../broker/stream/tenantStreamNames.ts"
import { tenantMountpoint, tenantNameOf, tenantOfTopic } from "../../config/tenantNames.ts"
import { harmlessLimit } from "../../metrics/generalAlerts.ts"
import { parseOwner } from "../../metrics/ledger/Owner.ts"
import { validateTopicFilter } from "../../mqtt/Topic.ts"
import { Invalid, refuse } from "../errors.ts"
import { CurrentPrincipal, type Principal } from "../Principal.ts"
import { reservedTopics } from "../reservedTopics.ts"
import { ownScope } from "../Scope.ts"
import { orNotFound } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { MessagesQuery } from "./api.ts"

/** A tenant finds only its own part of a stream. */
export const findStream = Effect.fnUntraced(function* ({ streams }: Parts<"streams">, name: string) {
  const { tenant } = yield* CurrentPrincipal
  const found = tenant === undefined ? streams.find(name) : streams.ofTenants.open(tenantStreamName(name, tenant))
  return yield* orNotFound(found?.shownName === name ? found : undefined, `there is no stream ${name}`)
})

/** The mount point that the principal's topics lack. */
export const ownMountpoint = CurrentPrincipal.useSync(({ tenant }) =>
  tenant === undefined ? "" : tenantMountpoint(tenantNameOf(tenant))
)

/** Takes a stream and a filter as the principal names them. The operator's filter chooses the part of a tenant. */
export const locate = Effect.fnUntraced(
  function* (node: Parts<"rules" | "streams" | "tenants">, name: string, filter = allTopics) {
    const [stream, mountpoint] = [yield* findStream(node, name), yield* ownMountpoint]
    if (mountpoint !== "") {
      const hides = reservedTopics(node, yield* ownScope, "subscribe")
      return { subject: { stream: stream.name, filter: mountpoint + (filter || "#") }, mountpoint, hides }
    }
    if (stream.settings?.isPerTenant !== true) return { subject: { stream: name, filter } }
    const tenant = node.tenants.keyOf(tenantOfTopic(filter) ?? "")
    if (tenant !== undefined) return { subject: { stream: tenantStreamName(name, tenant), filter } }
    // The stream may have messages from before `per_tenant` was set.
    if (stream.bytes > 0) return { subject: { stream: name, filter } }
    return yield* invalid("filter", filter, "topics of one present tenant, such as tenants/NAME/#")
  }
)

/** The cursor of the next page has the end of the range. An end such as "now" would otherwise move with each page. */
export const nextPageCursor = ({ position, until }: Pick<CursorOptions, "position" | "until">): string =>
  `${position}_${until}`

const invalid = (parameter: string, value: string | undefined, expected: string) =>
  new Invalid({ message: `${parameter}: expected ${expected}, not ${JSON.stringify(value?.slice(0, 100))}` })

const rangeOf = Effect.fnUntraced(
  function* ({ streams }: Parts<"streams">, name: string, query: MessagesQuery) {
    const { cursor, since = "earliest", until: end = "now" } = query
    const now = streams.parts.now()
    const [start, until] = [parseStart(since, now), parseTime(end, now)]
    if (start === undefined) return yield* invalid("since", since, startForms)
    if (until === undefined) return yield* invalid("until", end, "now, an age such as 1h, an ISO time, or a Unix time")
    if (cursor !== undefined) {
      const [, text = "", fixedEnd = until] = /^([^_]+)(?:_(\d{1,16}))?$/.exec(cursor) ?? []
      const position = Position.parse(text)
      if (position === undefined) return yield* invalid("cursor", cursor, "next or cursor of an earlier response")
      // Without a fixed end, the client asks for all that has come since.
      if (!cursor.includes("_")) position.floor = 0
      return { position, until: Number(fixedEnd) }
    }
    if (query.until !== undefined && start._tag === "Since" && start.since > until) {
      return yield* new Invalid({ message: `since is later than until: ${since} comes after ${end}` })
    }
    return { position: streams.positionAt(name, start, until), until }
  }
)

const takeShare = Effect.fnUntraced(
  function* (node: Parts<"currentSettings" | "log" | "requestLimits" | "streams">, name: string, principal: Principal) {
    const { totals } = yield* findStream(node, name)
    const open = node.requestLimits.openRanges
    const share = shareOf(principal)
    if (admitsPrincipal(open, share, node.currentSettings.http.maxStreams)) return open.add(share.name, 1)
    totals.readersRefused++
    const fields = { stream: name, caller: principal.name, limit: "http.max_streams" }
    node.log.about(
      principal.name,
      "warning",
      "stream: request refused, too many readers",
      fields,
      harmlessLimit
    )
    return yield* refuse(`${principal.name} has no share for a further range (http.max_streams). Try again later.`)
  }
)

/** Opens a cursor until the scope ends. It takes no share, so the caller has to limit its requests. */
export const openCursor = (
  { streams }: Parts<"streams">,
  { principal, ...options }: Omit<CursorOptions, "owner"> & { readonly principal: string }
) =>
  Effect.acquireRelease(
    Effect.sync(() => streams.open({ ...options, owner: parseOwner(principal) })),
    (cursor) => Effect.sync(() => cursor.close())
  )

export const openRange = Effect.fnUntraced(
  function* (
    node: Parts<"currentSettings" | "log" | "requestLimits" | "rules" | "streams" | "tenants">,
    name: string,
    query: MessagesQuery
  ) {
    yield* findStream(node, name)
    const { filter = allTopics } = query
    if (query.filter !== undefined && !validateTopicFilter(filter)) {
      return yield* invalid("filter", filter, "a topic filter")
    }
    const located = yield* locate(node, name, filter)
    const range = yield* rangeOf(node, located.subject.stream, query)
    const principal = yield* CurrentPrincipal
    yield* Effect.acquireRelease(
      takeShare(node, name, principal),
      () => Effect.sync(() => node.requestLimits.openRanges.add(shareOf(principal).name, -1))
    )
    return yield* openCursor(node, { ...located, ...range, principal: principal.name })
  }
)
