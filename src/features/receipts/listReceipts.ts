// Finds the latest receipts of one node that fit a question. The node that was asked merges the lists of all nodes.
import { Effect } from "effect"
import { inSlices } from "../../base/otp/inSlices.ts"
import { tenantOfSession } from "../../config/sessionIds.ts"
import type { TenantKey } from "../../config/tenantNames.ts"
import type { Position } from "../../manage/pages.ts"
import { tenantOfOwner } from "../../metrics/ledger/Owner.ts"
import { matches } from "../../mqtt/Topic.ts"
import type { ReceiptView, Status } from "./api.ts"
import { absencesOf, circumstancesOf, findNamed, mayRead, type Question, shownNameOf } from "./readReceipt.ts"
import type { Receipt } from "./Receipt.ts"
import type { NodeReceipts } from "./ReceiptsService.ts"
import type { Receiver } from "./Receiver.ts"
import { type Named, rowOf, scopeOf, statusOf, summaryOf } from "./view.ts"

export interface ListQuestion extends Pick<Question, "principal" | "receiver"> {
  /** The tenant of the named client. Without a receiver, that of the receipts. */
  readonly tenant: TenantKey | undefined
  readonly topic: string | undefined
  readonly status: Status | undefined
  /** In ms since 1970. */
  readonly since: number | undefined
  readonly until: number | undefined
  readonly after: string | undefined
  readonly limit: number
}

export type ListedReceipt = readonly [Position, ReceiptView]

/** The receipts that one pass over all of them offers for a look at their receivers. */
const candidatesAtOnce = 2_000
/** Only this many receipts of a page ask other nodes since when their receiver is away. */
const mostAbsences = 10

export const listReceipts = async (here: NodeReceipts, asked: ListQuestion): Promise<ReadonlyArray<ListedReceipt>> => {
  const [{ node, receipts }, { limit, principal, receiver, status }] = [here, asked]
  const { atMost, makePage } = await import("../../manage/server/pageResponse.ts")
  const now = (receipt: Receipt) => ({ ...circumstancesOf(receipts, node, receipt), isOver: false })
  const listing = () => ({
    entries: atMost(receipts.all.size, receipts.all.values()),
    nameOf: ({ id }: Receipt) => id,
    keyOf: ({ publishedAt }: Receipt) => publishedAt,
    matches: (one: Receipt) =>
      mayFit(here, one, asked) &&
      (receiver !== undefined || status === undefined || statusOf(one, now(one)).status === status),
    rowOf: (one: Receipt) => one
  })
  const found: Array<ListedReceipt> = []
  let { after } = asked
  do {
    const request = { after, order: "desc", limit: receiver === undefined ? limit : candidatesAtOnce } as const
    const page = await Effect.runPromise(inSlices(node.scheduler, () => makePage(request, listing())))
    for (const receipt of page.rows) {
      const named = receiver === undefined ? undefined : await ownNamed(here, receipt, asked, receiver)
      if (named?.receivers.length === 0) continue
      const leftAt = await absencesOf(here, receipt, found.length < mostAbsences ? named?.receivers ?? [] : [])
      const [then, scope] = [now(receipt), scopeOf(receipt, principal.tenant !== undefined)]
      const summary = summaryOf(receipt, then, named)
      if (status !== undefined && summary.status !== status) continue
      const receivers = named?.receivers.map((one) =>
        rowOf(receipt, one, { now: then, scope, leftAt: leftAt.get(one.name) })
      )
      found.push([{ key: receipt.publishedAt, name: receipt.id }, { ...summary, ...receivers && { receivers } }])
      if (found.length >= limit) return found
    }
    after = page.next ?? undefined
  } while (after !== undefined)
  return found
}

/** It needs no read of the archive. */
const mayFit = ({ node }: NodeReceipts, receipt: Receipt, asked: ListQuestion): boolean => {
  const { principal, receiver, since = -Infinity, tenant, topic, until = Infinity } = asked
  const time = node.scheduler.clock.toSystemTime(receipt.publishedAt)
  if (!mayRead(receipt, principal) || time < since || time >= until) return false
  if (topic !== undefined && !matches(topic, receipt.request?.topic ?? "")) return false
  if (receiver === undefined) return tenant === undefined || tenant === tenantOfOwner(receipt.owner)
  return receipt.archived !== undefined || receipt.named(shownNameOf(receipt, principal, receiver)).length > 0
}

/** Leaves out the clients of other tenants that have the same name. */
const ownNamed = async (here: NodeReceipts, receipt: Receipt, asked: ListQuestion, name: string): Promise<Named> => {
  const named = await findNamed(here, receipt, shownNameOf(receipt, asked.principal, name))
  const isOwn = (one: Receiver) => one.kind !== "client" || tenantOfSession(one.name) === asked.tenant
  return { ...named, receivers: named.receivers.filter(isOwn) }
}
