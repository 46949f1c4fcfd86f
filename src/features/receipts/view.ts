// Shows a receipt to a reader, who may learn only counts. Pure, but for the clock.
// Invariant: it shows no loss that is not stored, or while another node may still deliver the message.
import { tenantOfGroup } from "../../broker/router/Queues.ts"
import { shownTenant, tenantOfSession } from "../../config/sessionIds.ts"
import { tenantNameOf } from "../../config/tenantNames.ts"
import { Scope } from "../../manage/Scope.ts"
import { tenantOfOwner } from "../../metrics/ledger/Owner.ts"
import { reasonName } from "../../mqtt/ReasonCode.ts"
import type { Outcome, ReceiptView, ReceiverView, Status } from "./api.ts"
import { maxListed, type Receipt } from "./Receipt.ts"
import { outcomeOf, type Receiver } from "./Receiver.ts"

/** The receipt of a tenant does not follow the operator's clients, bridges and message rules. */
export const isVisibleTo = ({ owner }: Receipt, { kind, name }: Receiver): boolean => {
  const tenant = tenantOfOwner(owner)
  if (tenant === undefined || kind === "node" || kind === "plugin") return true
  return kind === "group" ? tenantOfGroup(name.slice(2)) === tenantNameOf(tenant) : tenantOfSession(name) === tenant
}

/** The receivers with the name that a reader has asked for. They alone decide the status. */
export interface Named {
  readonly receivers: ReadonlyArray<Receiver>
  /** False if the receipt may have had a further one. */
  readonly isComplete: boolean
}

export interface Circumstances {
  readonly committed: number
  readonly isInDoubt: boolean
  readonly mayGetReceivers: boolean
  /** True if the retention has ended. */
  readonly isOver: boolean
  readonly isLinked: (node: string) => boolean
  readonly toSystemTime: (time: number) => number
}

interface Judgement {
  readonly outcome: Outcome
  readonly reason?: string
  readonly isOpen: boolean
}

type Counted = ReadonlyArray<readonly [Judgement, count: number]>

export const noCounts: ReceiptView["counts"] = {
  acknowledged: 0,
  sent: 0,
  in_flight: 0,
  queued: 0,
  replaced: 0,
  cancelled: 0,
  lost: 0,
  unknown: 0
}

const waiting = (outcome: Outcome, reason?: string): Judgement => ({ outcome, ...reason && { reason }, isOpen: true })
const unknown = (reason: string): Judgement => ({ outcome: "unknown", reason, isOpen: false })

const judgeFinished = (state: string): Judgement => {
  const outcome = outcomeOf(state)
  return outcome === state ? { outcome, isOpen: false } : { outcome, reason: state, isOpen: false }
}

export const judge = (receiver: Receiver, now: Circumstances): Judgement => {
  const { batch, isHeldHere, isInFlight, isLost, isOpen, kind, name, state } = receiver
  if (now.isOver && (isOpen || (isLost && now.isInDoubt))) return unknown("retention")
  const isUncommitted = !isOpen && batch > now.committed
  if (kind === "node" && (isOpen || isUncommitted)) {
    return waiting("unknown", now.isLinked(name.slice(1)) ? "on_its_way" : "node_absent")
  }
  if (isUncommitted) return waiting(isInFlight ? "in_flight" : "queued")
  if (isLost && now.isInDoubt) return waiting("unknown", "node_absent")
  if (!isOpen) return judgeFinished(state)
  if (state === "moved") return waiting("unknown", "on_its_way")
  if (!isHeldHere && !receiver.nodes.some(now.isLinked)) return waiting("unknown", "node_absent")
  return waiting(isInFlight ? "in_flight" : "queued")
}

const judgeAll = (receipt: Receipt, now: Circumstances): Counted => {
  const { archived, unfollowed } = receipt
  const all: Array<Counted[number]> = []
  for (const [one, count] of receipt.groups(now.committed)) {
    if (one.success !== "arrived") all.push([judge(one, now), count])
  }
  for (const [state, count] of archived?.counts ?? []) if (count > 0) all.push([judgeFinished(state), count])
  if (unfollowed > 0) all.push([unknown("too_many"), unfollowed])
  return all
}

/** Until all nodes have reported, any of them may have the named receiver. */
const judgeNamed = (receipt: Receipt, { isComplete, receivers }: Named, now: Circumstances): Counted => {
  const decisive = receivers.length > 0 ? receivers : receipt.named("").filter(({ success }) => success !== "arrived")
  const isUnknown = decisive.length === 0 && (receipt.unfollowed > 0 || !isComplete)
  return isUnknown ? [[unknown(""), 1]] : decisive.map((one) => [judge(one, now), 1])
}

/** The first status that one of these outcomes gives. */
const finalStatuses: ReadonlyArray<readonly [Outcome, Status]> = [
  ["unknown", "unconfirmed"],
  ["sent", "unconfirmed"],
  ["cancelled", "cancelled"],
  ["replaced", "replaced"],
  ["acknowledged", "acknowledged"]
]

export const statusOf = (receipt: Receipt, now: Circumstances, named?: Named, counted?: Counted) => {
  const all = named === undefined ? counted ?? judgeAll(receipt, now) : judgeNamed(receipt, named, now)
  const has = (outcome: Outcome) => all.some(([one]) => one.outcome === outcome)
  const mayGrow = all.length === 0
    ? now.isInDoubt || receipt.batch > now.committed
    : named === undefined && (now.mayGetReceivers || receipt.unchecked > 0)
  const isFinal = (!mayGrow || now.isOver) && !all.some(([{ isOpen }]) => isOpen)
  const ending = finalStatuses.find(([outcome]) => has(outcome))?.[1] ?? "no_subscribers"
  const status: Status = has("lost") ? "lost" : isFinal ? ending : "waiting"
  return { status, is_final: isFinal }
}

/** The receipt without its list of receivers. */
export const summaryOf = (receipt: Receipt, now: Circumstances, named?: Named): ReceiptView => {
  const { id, publishedAt, request } = receipt
  const all = judgeAll(receipt, now)
  const counts = { ...noCounts }
  const reasons: Record<string, number> = {}
  for (const [{ outcome, reason }, count] of all) {
    counts[outcome] += count
    if (reason !== undefined) reasons[reason] = (reasons[reason] ?? 0) + count
  }
  const { is_final, status } = statusOf(receipt, now, named, all)
  const published_at = new Date(now.toSystemTime(publishedAt)).toISOString()
  return { id, topic: request?.topic ?? "", published_at, status, is_final, counts, reasons }
}

/** Many readers may come after one commit, and the order need not be newer than that. */
const lastLists = new WeakMap<Receipt, { readonly committed: number; readonly list: ReadonlyArray<Receiver> }>()

/** The first receivers in memory: failures, then those that wait. */
export const listed = (receipt: Receipt, { committed }: Circumstances): ReadonlyArray<Receiver> => {
  const last = lastLists.get(receipt)
  if (last?.committed === committed && committed > 0) return last.list
  const ranks: ReadonlyArray<Array<Receiver>> = [[], [], []]
  for (const one of receipt.receivers) {
    const rank = ranks[one.success !== undefined ? 2 : one.isOpen ? 1 : 0]
    if (rank !== undefined && rank.length < maxListed && one.success !== "arrived") rank.push(one)
  }
  const list = ranks.flat().slice(0, maxListed)
  if (receipt.receivers.length > 10 * maxListed) lastLists.set(receipt, { committed, list })
  return list
}

/** Undefined for the operator. */
export const scopeOf = ({ owner }: Receipt, isConfined: boolean): Scope | undefined =>
  isConfined ? new Scope(tenantOfOwner(owner), true) : undefined

/** `leftAt` is the time at which an absent client has left. */
export const rowOf = (
  { publishedAt }: Receipt,
  one: Receiver,
  { leftAt, now, scope }: { now: Circumstances; scope: Scope | undefined; leftAt?: number | undefined }
): ReceiverView => {
  const { at, kind, name, reasonCode, shownName } = one
  const { isOpen, outcome, reason } = judge(one, now)
  const isHidden = scope !== undefined && (kind === "node" || kind === "plugin")
  return {
    kind,
    name: isHidden ? "" : kind === "group" ? scope?.shownFilter(shownName) ?? shownName : shownName,
    ...scope === undefined && shownTenant(name),
    outcome,
    ...reason !== undefined && { reason },
    ...reason === "refused" && { reason_code: reasonCode, reason_name: reasonName(reasonCode) },
    ...!isOpen && { after_millis: Math.max(0, Math.round(at - publishedAt)) },
    ...isOpen && leftAt !== undefined && { offline_since: new Date(now.toSystemTime(leftAt)).toISOString() }
  }
}
