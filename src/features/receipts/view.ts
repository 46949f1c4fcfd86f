// Shows a receipt to a reader, who may learn only counts. Pure, but for the clock.
// Invariant: it shows no loss that is not stored, or while another node may still deliver the message.
import { tenantOfGroup } from "../../broker/router/Queues.ts"
import { shownId, shownTenant, tenantOfSession } from "../../config/sessionIds.ts"
import { tenantNameOf } from "../../config/tenantNames.ts"
import { Scope } from "../../manage/Scope.ts"
import { tenantOfOwner } from "../../metrics/ledger/Owner.ts"
import { reasonName } from "../../mqtt/ReasonCode.ts"
import type { Outcome, ReceiptView, ReceiverView, Status } from "./api.ts"
import { maxListed, type Receipt } from "./Receipt.ts"
import { type Change, isUnknown, type Receiver } from "./Receiver.ts"

/** The receipt of a tenant does not follow the operator's clients, bridges and message rules. */
export const isVisibleTo = ({ owner }: Receipt, { kind, name }: Receiver): boolean => {
  const tenant = tenantOfOwner(owner)
  if (tenant === undefined || kind === "node" || kind === "plugin") return true
  return kind === "group" ? tenantOfGroup(name.slice(2)) === tenantNameOf(tenant) : tenantOfSession(name) === tenant
}

export interface Reader {
  readonly seesNames: boolean
  /** True for a tenant. */
  readonly isConfined: boolean
  /** The name of the only receiver that decides the status. */
  readonly receiver?: string | undefined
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

const waiting = (outcome: Outcome, reason?: string): Judgement => ({ outcome, ...reason && { reason }, isOpen: true })

const judgeFinished = (state: Change | string): Judgement =>
  state === "acknowledged" || state === "sent"
    ? { outcome: state, isOpen: false }
    : { outcome: isUnknown(state) ? "unknown" : "lost", reason: state, isOpen: false }

const judge = (receiver: Receiver, now: Circumstances): Judgement => {
  const { batch, isHeldHere, isInFlight, isLost, isOpen, kind, name, state } = receiver
  if (now.isOver && (isOpen || (isLost && now.isInDoubt))) {
    return { outcome: "unknown", reason: "retention", isOpen: false }
  }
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

export const shownName = ({ kind, name }: Receiver, scope?: Scope): string => {
  if (kind === "client") return shownId(name)
  if (kind === "group") return scope?.shownFilter(name.slice(2)) ?? name.slice(2)
  if (kind === "node" || kind === "plugin") return scope === undefined ? name.replaceAll("\0", "") : ""
  return name.split(":")[1] ?? name
}

const scopeOf = ({ owner }: Receipt, { isConfined }: Reader): Scope | undefined =>
  isConfined ? new Scope(tenantOfOwner(owner), true) : undefined

/** The receivers that decide the status. Until all nodes have reported, any of them may have the named one. */
const deciding = (receipt: Receipt, reader: Reader): ReadonlyArray<Receiver> => {
  const { receivers } = receipt
  if (reader.receiver === undefined) return receivers
  const scope = scopeOf(receipt, reader)
  const named = receivers.filter((one) => one.kind !== "node" && shownName(one, scope) === reader.receiver)
  return named.length > 0 ? named : receivers.filter(({ kind }) => kind === "node" || kind === "plugin")
}

export const statusOf = (receipt: Receipt, reader: Reader, now: Circumstances) => {
  const decisive = deciding(receipt, reader).filter(({ success }) => success !== "arrived")
  const all = decisive.map((one) => judge(one, now))
  const hasUnlisted = receipt.unfollowed > 0 || (reader.receiver !== undefined && receipt.folded !== undefined)
  if (reader.receiver === undefined) all.push(...Array.from(receipt.folded?.keys() ?? [], judgeFinished))
  if (hasUnlisted && (reader.receiver === undefined || all.length === 0)) {
    all.push({ outcome: "unknown", isOpen: false })
  }
  const mayGrow = all.length === 0
    ? now.isInDoubt || receipt.batch > now.committed
    : now.mayGetReceivers && reader.receiver === undefined
  const isUndecided = mayGrow && !now.isOver
  const isFinal = !isUndecided && !all.some(({ isOpen }) => isOpen)
  const status: Status = all.some(({ outcome }) => outcome === "lost")
    ? "lost"
    : !isFinal
    ? "waiting"
    : all.length === 0
    ? "no_subscribers"
    : all.every(({ outcome }) => outcome === "acknowledged")
    ? "acknowledged"
    : "unconfirmed"
  return { status, is_final: isFinal }
}

/** The named receiver comes first, then failures, then those that wait. */
export const listed = (receipt: Receipt, reader: Reader): ReadonlyArray<Receiver> => {
  const named = new Set(reader.receiver === undefined ? [] : deciding(receipt, reader))
  const ranks: ReadonlyArray<Array<Receiver>> = [[], [], [], []]
  for (const one of receipt.receivers) {
    if (one.success === "arrived") continue
    const rank = ranks[named.has(one) ? 0 : one.success !== undefined ? 3 : one.isOpen ? 2 : 1]
    if (rank !== undefined && rank.length < maxListed) rank.push(one)
  }
  return ranks.flat().slice(0, maxListed)
}

/** `leftAt` has the times at which the absent clients have left. */
export const viewOf = (
  receipt: Receipt,
  reader: Reader,
  now: Circumstances,
  leftAt?: ReadonlyMap<string, number>
): ReceiptView => {
  const { folded, id, publishedAt, receivers, request, unfollowed } = receipt
  const counts = { acknowledged: 0, sent: 0, in_flight: 0, queued: 0, lost: 0, unknown: 0 }
  const reasons: Record<string, number> = {}
  const count = ({ outcome, reason }: Omit<Judgement, "isOpen">, amount = 1) => {
    counts[outcome] += amount
    if (reason !== undefined) reasons[reason] = (reasons[reason] ?? 0) + amount
  }
  for (const one of receivers) if (one.success !== "arrived") count(judge(one, now))
  for (const [state, amount] of folded ?? []) count(judgeFinished(state), amount)
  if (unfollowed > 0) count({ outcome: "unknown", reason: "too_many" }, unfollowed)
  const timeText = (time: number) => new Date(now.toSystemTime(time)).toISOString()
  const head = { id, topic: request?.topic ?? "", published_at: timeText(publishedAt) }
  const view = { ...head, ...statusOf(receipt, reader, now), counts, reasons }
  if (!reader.seesNames) return view
  const scope = scopeOf(receipt, reader)
  const rowOf = (one: Receiver): ReceiverView => {
    const { isOpen, outcome, reason } = judge(one, now)
    const left = isOpen ? leftAt?.get(one.name) : undefined
    return {
      kind: one.kind,
      name: shownName(one, scope),
      ...!reader.isConfined && shownTenant(one.name),
      outcome,
      ...reason !== undefined && { reason },
      ...reason === "refused" && { reason_code: one.reasonCode, reason_name: reasonName(one.reasonCode) },
      ...!isOpen && { after_millis: Math.max(0, Math.round(one.at - publishedAt)) },
      ...left !== undefined && { offline_since: timeText(left) }
    }
  }
  return { ...view, receivers: listed(receipt, reader).map(rowOf) }
}
