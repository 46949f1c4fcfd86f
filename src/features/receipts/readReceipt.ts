// Reads a receipt on its home, and waits for its outcome. A waiting reader costs one timer and no work.
import type { PrincipalRole } from "../../manage/Principal.ts"
import { tenantOfOwner } from "../../metrics/ledger/Owner.ts"
import { whenCommittedOrStalled } from "../../store/whenCommitted.ts"
import type { ReceiptView } from "./api.ts"
import type { Receipt } from "./Receipt.ts"
import type { Receipts, ReceiptsNeeds } from "./Receipts.ts"
import { type Circumstances, listed, type Reader, statusOf, viewOf } from "./view.ts"

export interface Question {
  readonly id: string
  readonly principal: { readonly name: string; readonly role: PrincipalRole; readonly tenant?: string | undefined }
  readonly waitMillis: number
  readonly receiver?: string | undefined
}

/** Returns since when the clients with these names are away, and corrects the receipt if a node has forgotten it. */
export type AskHolders = (receipt: Receipt, names: ReadonlyArray<string>) => Promise<Iterable<[string, number]>>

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

/** The times at which these clients have left this node. */
export const absentAmong = ({ sessions }: ReceiptsNeeds, names: ReadonlyArray<string>): Array<[string, number]> =>
  names.flatMap((name) => {
    const session = sessions.get(name)
    return session?.connected === false && session.kind !== "rule" ? [[name, session.leftAt]] : []
  })

const mayRead = ({ owner, request }: Receipt, { name, role, tenant }: Question["principal"]): boolean =>
  request !== undefined &&
  (seesNames(role)
    ? tenant === undefined || tenant === tenantOfOwner(owner)
    : name === request.author && tenant === tenantOfOwner(owner))

/** Returns undefined if this node is not the home, or the principal may not read the receipt. */
export const readReceipt = async (
  { askHolders, node, receipts }: { receipts: Receipts; node: ReceiptsNeeds; askHolders?: AskHolders | undefined },
  { id, principal, receiver, waitMillis }: Question,
  signal?: AbortSignal
): Promise<ReceiptView | undefined> => {
  const receipt = receipts.all.get(id)
  if (receipt === undefined || !mayRead(receipt, principal)) return undefined
  const reader: Reader = { seesNames: seesNames(principal.role), isConfined: principal.tenant !== undefined, receiver }
  const now = () => circumstancesOf(receipts, node, receipt)
  const isDecided = () =>
    receipts.all.get(id) !== receipt || receipts.isFinal(receipt) ||
    (receiver !== undefined && statusOf(receipt, reader, now()).is_final)
  if (waitMillis > 0 && !isDecided() && signal?.aborted !== true) {
    await new Promise<void>((resolve) => {
      const end = () => {
        clearTimeout(timer)
        stopWatching()
        signal?.removeEventListener("abort", end)
        resolve()
      }
      const timer = setTimeout(end, waitMillis)
      const stopWatching = receipts.watch(receipt, () => isDecided() && end())
      signal?.addEventListener("abort", end)
    })
  }
  const open = receipt.open === 0 ? [] : listed(receipt, reader).filter(({ isOpen }) => isOpen).map(({ name }) => name)
  const leftAt = new Map([
    ...open.length === 0 ? [] : await askHolders?.(receipt, open) ?? [],
    ...absentAmong(node, open)
  ])
  // The second wait covers what the receivers have done during the first.
  for (let waits = 0; waits < 2; waits++) {
    await new Promise<void>((resolve) => whenCommittedOrStalled(node.journal, receipt.batch, resolve))
  }
  return viewOf(receipt, reader, { ...now(), isOver: false }, leftAt)
}
