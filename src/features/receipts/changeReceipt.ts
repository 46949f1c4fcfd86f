// Cancels a message for the receivers that still wait, or sends it again to those that have lost it. The home of the receipt
// leads, and each node changes its own queues. The receipt learns of each change like of any other, from its holder.
// Neither keeps a state. What a crash or an absent node leaves undone shows in the receipt, and the next request does it.
import { Effect } from "effect"
import { inSlices, stepsPerSlice } from "../../base/otp/inSlices.ts"
import { isLatestOnly } from "../../broker/session/outgoing/LatestOnly.ts"
import type { Outgoing } from "../../broker/session/outgoing/Outgoing.ts"
import { deleteWaiting, isDeletable, type WaitingMessage } from "../../broker/session/outgoing/waitingMessages.ts"
import { formatSize } from "../../base/std/Quantity.ts"
import { queueOfGroup, queueOfSession } from "../../manage/queues/queueTurns.ts"
import { type Cursor, start, walkQueue } from "../../manage/queues/walkQueue.ts"
import { messageOf } from "../../store/storedMessage.ts"
import type { Changed } from "./api.ts"
import { type Command, contentOfCommand } from "./archive/Archive.ts"
import { askAll, questions } from "./questions.ts"
import { circumstancesOf, findNamed, type Question, readReceipt, receiptFor, shownNameOf } from "./readReceipt.ts"
import { type Receipt, receiverBytes } from "./Receipt.ts"
import { maxCommandBytes } from "./Receipts.ts"
import type { NodeReceipts } from "./ReceiptsService.ts"
import { nameOfGroup, type Receiver } from "./Receiver.ts"
import { judge } from "./view.ts"

/** A text is the reason why nothing was changed. */
type Result = Promise<Changed | string | undefined>

/** A request begins no further work after this time, in ms. So its response comes within the time limit of its caller. */
const workMillis = 35_000
/** The walks of these queues share their commits. */
const queuesAtOnce = 128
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
  const { answers } = await askAll(here, questions.cancelCopies, copies, here.sync?.holdersOf(receipt) ?? [])
  // The named receiver may be on a node that has not reported it yet.
  const waiting = named?.length === 0 ? receipt.named("") : named
  const left = waiting?.filter(({ isOpen }) => isOpen).length ?? receipt.open
  return withView(here, asked, answers.reduce((sum, count) => sum + count, 0), left)
}

/** Returns the number of receivers whose copies on this node it has deleted. Without `names`, it takes all. */
export const cancelCopies = async (
  here: NodeReceipts,
  { id, names }: { readonly id: string; readonly names: ReadonlyArray<string> | undefined }
): Promise<number> => {
  const { node: { scheduler }, receipts, sync } = here
  const receipt = receipts.all.get(id)
  if (receipt === undefined) return 0
  const chosen = names?.flatMap((name) => receipt.find(name) ?? []) ?? receipt.receivers
  const [held, deadline] = [chosen.filter(({ isHeldHere }) => isHeldHere), scheduler.refresh() + workMillis]
  const isDue = (receiver: Receiver) => receiver.isHeldHere && scheduler.refresh() < deadline
  let count = 0
  for (let at = 0; at < held.length; at += queuesAtOnce) {
    const walks = held.slice(at, at + queuesAtOnce).filter(isDue).map((one) => deleteCopies(here, id, one, isDue))
    count += (await Effect.runPromise(Effect.all(walks, { concurrency: "unbounded" }))).filter(Boolean).length
    await nextTurn(here)
  }
  await sync?.whenReported(id)
  return count
}

/** Returns true if it has deleted a copy. It fails if the store does. */
const deleteCopies = Effect.fnUntraced(function* (
  { node }: NodeReceipts,
  id: string,
  receiver: Receiver,
  isDue: (receiver: Receiver) => boolean
) {
  const session = node.sessions.get(receiver.name)
  const queue = receiver.kind === "group"
    ? queueOfGroup(node, receiver.shownName)
    : session && queueOfSession(Effect.succeed(session))
  let [hasDeleted, isStuck] = [false, receiver.isInFlight && session?.connected === true]
  const take = (subQueue: Outgoing, found: ReadonlyArray<WaitingMessage>) => {
    const copies = found.filter(({ message }) => message.receiptId === id)
    const deleted = copies.filter((one) => isDeletable(subQueue, one))
    if (deleted.length > 0) deleteWaiting(subQueue, deleted, "cancelled")
    hasDeleted ||= deleted.length > 0
    isStuck ||= deleted.length < copies.length
    return isStuck || !receiver.isHeldHere ? found.length : undefined
  }
  for (let from: Cursor | null = start; queue !== undefined && from !== null && !isStuck && isDue(receiver);) {
    // A session that ends or moves meanwhile tells the receipt itself.
    from = yield* walkQueue(node, queue, { from, pageSize: 1_024, isChange: true, take }).pipe(
      Effect.catch((error) => node.journal.failing === null ? Effect.succeed(null) : Effect.fail(error))
    )
  }
  return hasDeleted
})

const nextTurn = ({ node }: NodeReceipts, run = () => {}): Promise<void> =>
  Effect.runPromise(inSlices(node.scheduler, function* () {
    yield stepsPerSlice
    run()
  }))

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
    const lost = all.filter((one) => judge(one, now).outcome === "lost").map(({ name }) => name)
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

interface Copies {
  readonly id: string
  readonly command: Command
  readonly names: ReadonlyArray<string>
}

/** The nodes get the names one after the other, because a shared group can have members on several. */
const offer = async (here: NodeReceipts, peer: string | undefined, copies: Copies) => {
  if (peer === undefined) return resendCopies(here, copies)
  const result = await here.sync?.cluster.requests.ask(questions.resendCopies.kind, peer, copies)
  return result !== undefined && "response" in result ? result.response ?? undefined : undefined
}

/** Gives the message to those of the receivers that are subscribed on this node, and returns their names. */
export const resendCopies = async (
  here: NodeReceipts,
  { command, id, names }: Copies
): Promise<ReadonlyArray<string>> => {
  const { node: { journal, router, scheduler, topics }, receipts, sync } = here
  let taken: ReadonlyArray<string> = []
  await nextTurn(here, () => {
    if (!journal.admission.takesMessages) return
    const [message, wanted] = [messageOf(contentOfCommand(command, scheduler.now), topics), new Set(names)]
    router.publishTo(message, wanted)
    for (const { key } of router.match(message.topicName).groups) {
      const isWanted = wanted.has(nameOfGroup(key)) && !router.queues.isFull(key, message)
      if (isWanted) router.queues.open(key)?.takeOver(message)
    }
    taken = names.filter((name) => receipts.all.get(id)?.find(name)?.isHeldHere === true)
  })
  if (taken.length === 0) return taken
  await receipts.archive.committed()
  await sync?.whenReported(id)
  return taken
}
