// Collects the usage records of all members day by day, and adds them up.
import { Effect, Option, Stream } from "effect"
import { HttpServerResponse } from "effect/http"
import { ascending } from "../../../base/std/collections.ts"
import type { RequestKind } from "../../../cluster/requests/RequestKind.ts"
import { type TenantKey, tenantNameOf } from "../../../config/tenantNames.ts"
import type { Missing } from "../../../manage/combining.ts"
import { Invalid } from "../../../manage/errors.ts"
import { CurrentPrincipal } from "../../../manage/Principal.ts"
import type { Handlers } from "../../../manage/server/Handlers.ts"
import { downloadHeaders } from "../../../manage/server/jointResponse.ts"
import { nodeName, type Parts } from "../../../manage/server/NodeParts.ts"
import { type Day, dayOf, isDay } from "../../../metrics/ledger/UsageCalendar.ts"
import type { UsageApi, UsagePage, UsageQuery, UsageRow } from "./api.ts"
import { csvHead, csvLines } from "./usageCsv.ts"
import { usageGapKind } from "./UsageGap.ts"
import { type DailyUsage, sumsByTenant } from "./UsageRecord.ts"
import { ownDays, ownRecords, usageDays, usageRecords } from "./usageRequests.ts"

type Needs = Parts<"builtIn" | "clusteredNode" | "currentSettings" | "extensions" | "scheduler">

/** A page ends with the day that reaches this number. It is above the days of one tenant. */
const rowsPerPage = 5_000

/** The nodes are the operator's concern. */
const missingForTenants: ReadonlyArray<Missing> = [{ node: "", reason: "the usage of a part of the broker is missing" }]

export const handlers: Handlers<typeof UsageApi, Needs> = (node) => ({
  list: ({ query }) => Effect.flatMap(selectionOf(node, query), (selection) => readPage(node, selection)),
  export: Effect.fnUntraced(function* ({ query: { bom, separator, ...query } }) {
    const selection = yield* selectionOf(node, query)
    const first = yield* readPage(node, selection)
    const pages = Stream.paginate<Day | undefined, UsagePage>(undefined, (from) =>
      Effect.map(
        from === undefined ? Effect.succeed(first) : readPage(node, { ...selection, from }),
        (page) => [[page], Option.fromNullOr(page.next)]
      ))
    const body = pages.pipe(
      Stream.map((page) => csvLines(page, separator)),
      Stream.prepend([csvHead(bom === "true", separator)]),
      Stream.filter((text) => text !== ""),
      Stream.encodeText
    )
    return HttpServerResponse.stream(body, {
      contentType: "text/csv; charset=utf-8",
      headers: downloadHeaders("usage.csv", first.missing ?? [])
    })
  })
})

interface Selection {
  readonly from: Day
  readonly until: Day | undefined
  /** The key of each selected record has this prefix after its day. */
  readonly prefix: string
  readonly isOperator: boolean
}

const selectionOf = Effect.fnUntraced(function* (
  { scheduler: { clock } }: Parts<"scheduler">,
  { from, tenant, until }: UsageQuery
) {
  for (const [name, day] of Object.entries({ from, until })) {
    if (day !== undefined && !isDay(day)) {
      return yield* new Invalid({ message: `${name}: expected a day, as in 2026-03-31` })
    }
  }
  if (from !== undefined && until !== undefined && until < from) {
    return yield* new Invalid({ message: "until: this day is before from" })
  }
  const own = (yield* CurrentPrincipal).tenant
  if (own !== undefined && tenant !== undefined && tenant !== tenantNameOf(own)) {
    return yield* new Invalid({ message: "tenant: a tenant can read only its own usage" })
  }
  return {
    from: from ?? `${(until ?? dayOf(clock.toSystemTime(clock.now()))).slice(0, 8)}01`,
    until,
    prefix: own !== undefined ? `${own} ` : tenant === undefined ? "" : `${tenant}@`,
    isOperator: own === undefined
  }
})

const readPage = Effect.fnUntraced(function* (
  node: Needs,
  { from, isOperator, prefix, until }: Selection
): Effect.fn.Return<UsagePage> {
  const missing: Array<Missing> = []
  const all = yield* askAll(node, missing, { kind: usageDays, request: { from, until }, own: ownDays })
  const usage: Array<UsageRow> = []
  let next: Day | null = null
  for (const day of [...new Set(all)].sort()) {
    if (usage.length >= rowsPerPage) {
      next = day
      break
    }
    const records = yield* askAll(node, missing, { kind: usageRecords, request: `${day} ${prefix}`, own: ownRecords })
    const rows = Array.from(sumsByTenant(records), ([key, sums]) => rowOf(node, day, key, sums))
      .sort((one, other) => ascending(one.tenant, other.tenant) || one.generation - other.generation)
    for (const row of rows) usage.push(isOperator ? row : { ...row, generation: undefined })
    yield* Effect.yieldNow
  }
  for (const gap of node.builtIn.records.of(usageGapKind).all()) {
    if (gap.until >= from) {
      missing.push({ node: gap.name, reason: `its usage up to ${gap.until} is lost with its store` })
    }
  }
  const complete = missing.length === 0
  return { usage, next, complete, ...!complete && { missing: isOperator ? missing : missingForTenants } }
})

const rowOf = ({ builtIn: { tenants } }: Parts<"builtIn">, day: Day, key: TenantKey, sums: DailyUsage) => ({
  day,
  tenant: tenantNameOf(key),
  generation: Number(key.slice(key.lastIndexOf("@") + 1)),
  removed: !tenants.isCurrent(key),
  ...sums
})

interface Question<Request, Item> {
  readonly kind: RequestKind<Request, ReadonlyArray<Item>>
  readonly request: Request
  readonly own: (
    node: Parts<"clusteredNode" | "extensions">,
    request: Request
  ) => Effect.Effect<ReadonlyArray<Item>, { readonly message: string }>
}

/** Joins the responses of all members. One that fails joins `missing`, and is not asked again. */
const askAll = <Request, Item>(
  node: Parts<"clusteredNode" | "currentSettings" | "extensions">,
  missing: Array<Missing>,
  { kind, own, request }: Question<Request, Item>
): Effect.Effect<ReadonlyArray<Item>> => {
  const { clusteredNode } = node
  const self = nodeName(node)
  const ask = (member: string): ReturnType<typeof own> =>
    member === self || clusteredNode === undefined ? own(node, request) : Effect.flatMap(
      Effect.promise(() => clusteredNode.requests.ask(kind, member, request)),
      (result) => "response" in result ? Effect.succeed(result.response) : Effect.fail({ message: result.reason })
    )
  // After its start, a node knows absent members only from its store.
  const others = clusteredNode?.state === "left" ? [] : clusteredNode?.routes.others() ?? []
  const members = [...new Set([self, ...clusteredNode?.otherNodes.members() ?? [], ...others])]
  return Effect.forEach(
    members.filter((member) => !missing.some((one) => one.node === member)),
    (member) =>
      Effect.catch(ask(member), ({ message: reason }) => {
        missing.push({ node: member, reason })
        return Effect.succeed([])
      }),
    { concurrency: "unbounded" }
  ).pipe(Effect.map((all) => all.flat()))
}
