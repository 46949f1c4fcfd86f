// Reads a receipt on its home, and waits for its outcome. A waiting reader costs one timer and no work.
import type { PrincipalRole } from "../../manage/Principal.ts"
import { tenantOfOwner } from "../../metrics/ledger/Owner.ts"
import { whenCommittedOrStalled } from "../../store/whenCommitted.ts"
import { absentAmong } from "./absentAmong.ts"
import type { ReceiptView } from "./api.ts"
import { maxListed, type Receipt } from "./Receipt.ts"
import type { Receipts, ReceiptsNeeds } from "./Receipts.ts"
import type { NodeReceipts } from "./ReceiptsService.ts"
import type { Receiver } from "./Receiver.ts"
import { type Circumstances, listed, type Named, rowOf, scopeOf, statusOf, summaryOf } from "./view.ts"

export interface Question {
  readonly id: string
  readonly principal: { readonly name: string; readonly role: PrincipalRole; readonly tenant?: string | undefined }
  readonly waitMillis: number
  readonly receiver?: string | undefined
}

/** These roles may list clients. */
export const seesNames = (role: PrincipalRole): boolean => role === "administrator" || role === "viewer"

export const circumstancesOf = (
  receipts: Receipts,
  { journal, scheduler }: ReceiptsNeeds,
  receipt: Receipt
): Circumstances => {
  const isKept = receipts.all.get(receipt.id) === receipt
  return {
    committed: journal.committed,
    isInDoubt: !receipt.isChargedAsFinal && receipts.isInDoubt(receipt),
    mayGetReceivers: !receipt.isChargedAsFinal && receipts.mayGetReceivers(receipt),
    isOver: !isKept,
    isLinked: (node) => receipts.others?.isLinked(node) === true,
    toSystemTime: (time) => scheduler.clock.toSystemTime(time)
  }
}

export const mayRead = ({ owner, request }: Receipt, { name, role, tenant }: Question["principal"]): boolean =>
  request !== undefined &&
  (seesNames(role)
    ? tenant === undefined || tenant === tenantOfOwner(owner)
    : name === request.author && tenant === tenantOfOwner(owner))

/** Returns undefined if this node is not the home, or the principal may not read the receipt. */
export const receiptFor = ({ receipts }: NodeReceipts, { id, principal }: Question): Receipt | undefined => {
  const receipt = receipts.all.get(id)
  return receipt !== undefined && mayRead(receipt, principal) ? receipt : undefined
}

/** A tenant names a shared group without its mount point. */
export const shownNameOf = (receipt: Receipt, { tenant }: Question["principal"], name: string): string =>
  /^\$(share|queue)\//.test(name) ? scopeOf(receipt, tenant !== undefined)?.filter(name) ?? name : name

export const findNamed = async ({ receipts }: NodeReceipts, receipt: Receipt, shownName: string): Promise<Named> => {
  // One of these may leave for the archive during the read.
  const before = [...receipt.named(shownName)]
  const archived = await receipts.archive.named(receipt, shownName)
  const byName = new Map([...archived ?? [], ...before, ...receipt.named(shownName)].map((one) => [one.name, one]))
  return { receivers: [...byName.values()], isComplete: archived !== undefined }
}

/** Resolves when `isDecided` is true after a change of the receipt, at the end of the receipt, or after this time. */
export const awaitOutcome = (
  { receipts }: NodeReceipts,
  receipt: Receipt,
  wait: { readonly millis: number; readonly signal?: AbortSignal | undefined; readonly isDecided?: () => boolean }
): Promise<void> | undefined => {
  const { isDecided, millis, signal } = wait
  const isOver = () => receipts.all.get(receipt.id) !== receipt || receipts.isFinal(receipt) || isDecided?.() === true
  if (millis <= 0 || isOver() || signal?.aborted === true) return undefined
  return new Promise<void>((resolve) => {
    const end = () => {
      clearTimeout(timer)
      stopWatching()
      signal?.removeEventListener("abort", end)
      resolve()
    }
    const timer = setTimeout(end, millis)
    const stopWatching = receipts.watch(receipt, () => isOver() && end())
    signal?.addEventListener("abort", end)
  })
}

/** The second wait covers what the receivers have done during the first. */
export const awaitChanges = async ({ journal }: ReceiptsNeeds, receipt: Receipt): Promise<void> => {
  for (let waits = 0; waits < 2; waits++) {
    await new Promise<void>((resolve) => whenCommittedOrStalled(journal, receipt.batch, resolve))
  }
}

/** Asks the nodes that have the waiting ones of these receivers since when they are away. */
export const absencesOf = async (
  { node, sync }: NodeReceipts,
  receipt: Receipt,
  receivers: ReadonlyArray<Receiver>
) => {
  const open = receivers.filter(({ isOpen }) => isOpen).map(({ name }) => name)
  if (open.length === 0) return new Map<string, number>()
  return new Map([...await sync?.askHolders(receipt, open) ?? [], ...absentAmong(node, open)])
}

/** The named receivers come first. A principal that may not list clients gets no others. */
const shownReceivers = async (here: NodeReceipts, receipt: Receipt, named: Named | undefined, showsAll: boolean) => {
  const shown = new Map(named?.receivers.map((one) => [one.name, one]))
  const add = (receivers: ReadonlyArray<Receiver>) => {
    for (const one of receivers) if (shown.size < maxListed && !shown.has(one.name)) shown.set(one.name, one)
  }
  if (showsAll) add(listed(receipt, circumstancesOf(here.receipts, here.node, receipt)))
  if (showsAll && shown.size < maxListed && receipt.archived !== undefined) {
    for await (const archived of here.receipts.archive.buckets(receipt)) {
      add(archived.filter(({ name }) => receipt.find(name) === undefined))
      if (shown.size >= maxListed) break
    }
  }
  return [...shown.values()]
}

export const readReceipt = async (
  here: NodeReceipts,
  question: Question,
  signal?: AbortSignal
): Promise<ReceiptView | undefined> => {
  const [{ node, receipts, turns }, { principal, receiver, waitMillis }] = [here, question]
  const receipt = receiptFor(here, question)
  if (receipt === undefined) return undefined
  const now = () => circumstancesOf(receipts, node, receipt)
  const name = receiver === undefined ? undefined : shownNameOf(receipt, principal, receiver)
  const find = () => name === undefined ? undefined : findNamed(here, receipt, name)
  const first = await find()
  const isDecided = () => {
    if (name === undefined || first === undefined) return false
    const receivers = receipt.named(name)
    return statusOf(receipt, now(), receivers.length > 0 ? { ...first, receivers } : first).is_final
  }
  const waited = awaitOutcome(here, receipt, { millis: waitMillis, signal, isDecided })
  // A broker that stops ends its sessions next.
  await waited?.then(() => signal?.aborted === true ? undefined : turns.of(principal.name))
  const inMemory = [...name === undefined ? [] : receipt.named(name), ...listed(receipt, now())]
  const leftAt = await absencesOf(here, receipt, inMemory)
  await awaitChanges(node, receipt)
  const [named, showsAll] = [await find(), seesNames(principal.role)]
  const shown = await shownReceivers(here, receipt, named, showsAll)
  const [then, scope] = [{ ...now(), isOver: false }, scopeOf(receipt, principal.tenant !== undefined)]
  const receivers = shown.map((one) => rowOf(receipt, one, { now: then, scope, leftAt: leftAt.get(one.name) }))
  return { ...summaryOf(receipt, then, named), ...(showsAll || named !== undefined) && { receivers } }
}
