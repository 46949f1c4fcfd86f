// Deletes the copies of a message from the queues of this node, or queues it again. changeReceipt.ts asks for that.
import { Effect } from "effect"
import { inSlices, stepsPerSlice } from "../../base/otp/inSlices.ts"
import type { Outgoing } from "../../broker/session/outgoing/Outgoing.ts"
import { deleteWaiting, isDeletable, type WaitingMessage } from "../../broker/session/outgoing/waitingMessages.ts"
import { queueOfGroup, queueOfSession } from "../../manage/queues/queueTurns.ts"
import { type Cursor, start, walkQueue } from "../../manage/queues/walkQueue.ts"
import { messageOf } from "../../store/storedMessage.ts"
import { type Command, contentOfCommand } from "./archive/Archive.ts"
import type { NodeReceipts } from "./ReceiptsService.ts"
import { nameOfGroup, type Receiver } from "./Receiver.ts"

export interface CancelledCopies {
  readonly id: string
  /** Undefined: all receivers. */
  readonly names: ReadonlyArray<string> | undefined
}

export interface ResentCopies {
  readonly id: string
  readonly command: Command
  readonly names: ReadonlyArray<string>
}

/** A request begins no further work after this time, in ms. So its response comes within the time limit of its caller. */
export const workMillis = 35_000
/** The walks of these queues share their commits. */
const queuesAtOnce = 128

/** Returns the number of receivers whose copies on this node it has deleted. */
export const cancelCopies = async (
  here: NodeReceipts,
  { id, names }: CancelledCopies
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

/** Gives the message to those of the receivers that are subscribed on this node, and returns their names. */
export const resendCopies = async (
  here: NodeReceipts,
  { command, id, names }: ResentCopies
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
