// Makes one page of the receivers of a receipt, from its list and its archive, on its home.
import { Effect } from "effect"
import { inSlices } from "../../base/otp/inSlices.ts"
import type { PageRequest } from "../../manage/pages.ts"
import { wholeBroker } from "../../manage/Scope.ts"
import type { Outcome, ReceiversPage } from "./api.ts"
import { absencesOf, awaitChanges, circumstancesOf, type Question, receiptFor } from "./readReceipt.ts"
import type { NodeReceipts } from "./ReceiptsService.ts"
import type { Receiver } from "./Receiver.ts"
import { judge, rowOf, scopeOf } from "./view.ts"

export interface ReceiversQuestion extends Question {
  readonly page: PageRequest
  readonly outcome: Outcome | undefined
}

export const listReceivers = async (
  here: NodeReceipts,
  asked: ReceiversQuestion
): Promise<ReceiversPage | undefined> => {
  const [{ node, receipts }, { outcome, page, principal }] = [here, asked]
  const receipt = receiptFor(here, asked)
  if (receipt === undefined) return undefined
  const { makePage } = await import("../../manage/server/pageResponse.ts")
  await awaitChanges(node, receipt)
  const now = () => ({ ...circumstancesOf(receipts, node, receipt), isOver: false })
  const all = await receipts.archive.withListed(receipt, outcome)
  const scope = scopeOf(receipt, principal.tenant !== undefined)
  const [before, shownOf] = [now(), (one: Receiver) => scope?.shownFilter(one.shownName) ?? one.shownName]
  const { next, rows, total } = await Effect.runPromise(inSlices(node.scheduler, () =>
    makePage(page, {
      entries: all,
      nameOf: (one) =>
        one.kind === "client" ? (scope ?? wholeBroker).position(one.name) : positionOf(one, scope !== undefined),
      searchedOf: shownOf,
      matches: (one) => one.success !== "arrived" && (outcome === undefined || judge(one, before).outcome === outcome),
      rowOf: (one) => one
    })))
  const leftAt = await absencesOf(here, receipt, rows)
  const then = now()
  return {
    total,
    next,
    receivers: rows.map((one) => rowOf(receipt, one, { now: then, scope, leftAt: leftAt.get(one.name) }))
  }
}

/** A cursor has this text, so it must not name a node to a tenant. */
const positionOf = ({ index, kind, name }: Receiver, isConfined: boolean): string =>
  `\0${kind} ${isConfined && kind === "node" ? index : name}`
