// Cancels a message for the receivers that still wait, or sends it again to those that have lost it. The home of the receipt
// leads, and each node changes its own queues. The receipt learns of each change like of any other, from its holder.
// Neither keeps a state. What a crash or an absent node leaves undone shows in the receipt, and the next request does it.
import { isLatestOnly } from "../../broker/session/outgoing/LatestOnly.ts"
import { formatSize } from "../../base/std/Quantity.ts"
import { messageOf } from "../../store/storedMessage.ts"
import type { Changed } from "./api.ts"
import { contentOfCommand } from "./archive/Archive.ts"
import { resendCopies, type ResentCopies, workMillis } from "./changeCopies.ts"
import { copyQuestions } from "./copyQuestions.ts"
import { askAll } from "./QuestionKind.ts"
import { circumstancesOf, findNamed, type Question, readReceipt, receiptFor, shownNameOf } from "./readReceipt.ts"
import { type Receipt, receiverBytes } from "./Receipt.ts"
import { maxCommandBytes } from "./Receipts.ts"
import type { NodeReceipts } from "./ReceiptsService.ts"
import { judge } from "./view.ts"

/** A text is the reason why nothing was changed. */
type Result = Promise<Changed | string | undefined>

const namesAtOnce = 1_000

const namedOf = async (here: NodeReceipts, receipt: Receipt, { principal, receiver }: Question) =>
  receiver === undefined
    ? undefined
    : (await findNamed(here, receipt, shownNameOf(receipt, principal, receiver))).receivers

const withView = async (here: NodeReceipts, asked: Question, changed: number, left: number): Result => {
  const receipt = await readReceipt(here, asked)
  return receipt && { changed, left, receipt }
}

// --- cancel ------------------------------------------------------------------------------------------------------------

export const cancel = async (here: NodeReceipts, asked: Question): Result => {
  const receipt = receiptFor(here, asked)
  if (receipt === undefined) return undefined
  const named = await namedOf(here, receipt, asked)
  const copies = { id: receipt.id, names: named?.map(({ name }) => name) }
  const { answers } = await askAll(here, copyQuestions.cancelCopies, copies, here.sync?.holdersOf(receipt) ?? [])
  // The named receiver may be on a node that has not reported it yet.
  const waiting = named?.length === 0 ? receipt.named("") : named
  const left = waiting?.filter(({ isOpen }) => isOpen).length ?? receipt.open
  return withView(here, asked, answers.reduce((sum, count) => sum + count, 0), left)
}

// --- resend ------------------------------------------------------------------------------------------------------------

export const resend = async (here: NodeReceipts, asked: Question): Result => {
  const { node, receipts, sync } = here
  const receipt = receiptFor(here, asked)
  if (receipt === undefined) return undefined
  if (resending.has(receipt)) return "another request is sending this message again"
  resending.add(receipt)
  try {
    const all = await namedOf(here, receipt, asked) ?? await receipts.archive.withListed(receipt, "lost")
    const now = circumstancesOf(receipts, node, receipt)
    const lost = all.filter((one) => one.isLost && judge(one, now).outcome === "lost").map(({ name }) => name)
    if (lost.length === 0) return await withView(here, asked, 0, 0)
    const command = await receipts.archive.command(receipt)
    if (command === undefined) {
      return `the receipt does not have the message, as for one above ${formatSize(maxCommandBytes)}. Publish it again.`
    }
    const { topic } = messageOf(contentOfCommand(command, 0), node.topics)
    if (isLatestOnly(node.currentSettings.queue.latestOnly, topic)) {
      return "on a topic of queue.latest_only, it could replace a newer message. Publish the current value instead."
    }
    if (!receipts.hasRoom(receipt.owner, lost.length * receiverBytes, "a resend")) {
      return "the limit receipts.max_bytes is reached"
    }
    const deadline = node.scheduler.refresh() + workMillis
    let changed = 0
    for (let at = 0; at < lost.length && node.scheduler.refresh() < deadline; at += namesAtOnce) {
      // A dead letter may have been resent meanwhile.
      let names = lost.slice(at, at + namesAtOnce).filter((name) => receipt.find(name)?.isLost !== false)
      for (const peer of [undefined, ...sync?.cluster.links.peers.keys() ?? []]) {
        const taken = names.length === 0 ? [] : await offer(here, peer, { id: receipt.id, command, names })
        // A node that is silent may have taken all of them.
        if (taken === undefined) break
        changed += taken.length
        const done = new Set(taken)
        names = names.filter((name) => !done.has(name))
      }
    }
    return await withView(here, asked, changed, lost.length - changed)
  } finally {
    resending.delete(receipt)
  }
}

const resending = new WeakSet<Receipt>()

/** The nodes get the names one after the other, because a shared group can have members on several. */
const offer = async (here: NodeReceipts, peer: string | undefined, copies: ResentCopies) => {
  if (peer === undefined) return resendCopies(here, copies)
  const result = await here.sync?.cluster.requests.ask(copyQuestions.resendCopies.kind, peer, copies)
  return result !== undefined && "response" in result ? result.response ?? undefined : undefined
}
