// Walks through the queue of a session or a shared group, one page of the store in each step. A request walks for less
// than a second and returns a cursor. So it ends within the time limit between nodes, however long the queue is.
import { Effect } from "effect"
import { Buffer } from "node:buffer"
import { randomBytes } from "node:crypto"
import { readRoundedJson } from "../../base/platform/json/readJson.ts"
import { fnv1a } from "../../base/std/hash.ts"
import type { Outgoing } from "../../broker/session/outgoing/Outgoing.ts"
import { type Position, type WaitingMessage, waitingMessages } from "../../broker/session/outgoing/waitingMessages.ts"
import { hasMore } from "../../store/Engine.ts"
import { Invalid, type NotFound, refuse, type Refused } from "../errors.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"
import { readCommitted } from "./readCommitted.ts"

const walkMillis = 700
/** Each step passes over the messages in memory. So a long queue there is walked in at most this many steps. */
const maxStepsInMemory = 64

export interface Queue {
  /** Runs code in the turn of the queue's owner. A session has one sub-queue, and a shared group may have several. */
  readonly inTurn: <A>(run: (subQueues: ReadonlyArray<Outgoing>) => A) => Effect.Effect<A, NotFound | Refused>
}

export interface Cursor extends Position {
  readonly subQueue: number
  /** Stored messages with a higher number have come after the walk reached this sub-queue. */
  readonly until: number
}

export const start: Cursor = { subQueue: 0, stored: 0, memory: 0, until: 0 }

/** Cursors, and the ids of messages that are not stored, count only in the process that has made them. */
const epoch = randomBytes(4).toString("hex")
const subQueueNumbers = new WeakMap<Outgoing, number>()
let lastSubQueue = 0

const numberOf = (subQueue: Outgoing): number => {
  if (!subQueueNumbers.has(subQueue)) subQueueNumbers.set(subQueue, ++lastSubQueue)
  return subQueueNumbers.get(subQueue) ?? lastSubQueue
}

type Named = Parts<"currentSettings" | "services">

/** Names a stored sub-queue among those of all nodes, also after a restart. */
const storedName = (node: Named, { durable }: Outgoing): string =>
  `${(fnv1a(nodeName(node)) >>> 0).toString(36)}-${durable?.number}`

/** A later session may get the same numbers, so the id of a stored message also has its time. */
export const idOf = (node: Named, subQueue: Outgoing, { kind, message, number }: WaitingMessage): string =>
  kind === "stored"
    ? `${storedName(node, subQueue)}-s${number.toString(36)}-${Math.floor(message.receivedAt).toString(36)}`
    : `${epoch}-${numberOf(subQueue)}-m${number.toString(36)}`

/** Returns the position just before this message. Null if it is in none of these sub-queues. */
export const cursorBefore = (node: Named, subQueues: ReadonlyArray<Outgoing>, id: string): Cursor | null => {
  const [, name, kind, digits = ""] = /^(\w+-\d{1,15})-([sm])([\da-z]{1,10})(?:-|$)/.exec(id) ?? []
  const found = subQueues.find((one) => name === (kind === "s" ? storedName(node, one) : `${epoch}-${numberOf(one)}`))
  if (found === undefined) return null
  const [subQueue, number] = [numberOf(found), parseInt(digits, 36)]
  return kind === "s"
    ? { subQueue, stored: number - 1, memory: Number.MAX_SAFE_INTEGER, until: number }
    : { subQueue, stored: 0, memory: number - 1, until: 0 }
}

export const cursorText = (node: Named, cursor: Cursor | null): string | null =>
  cursor &&
  Buffer.from(JSON.stringify([nodeName(node), epoch, cursor.subQueue, cursor.stored, cursor.memory, cursor.until]))
    .toString("base64url")

export const startAgain = (): Refused => refuse("the queue has moved, or its node has restarted. Start again.")

/** The text has a part for each node that has not reached its end. Returns null if this node has none. */
export const readCursor = Effect.fnUntraced(function* (node: Named, text: string) {
  for (const part of text.split(".")) {
    const read = readRoundedJson(Buffer.from(part, "base64url").toString())
    const [name, made, ...numbers]: ReadonlyArray<unknown> = Array.isArray(read) ? read : []
    if (numbers.length !== 4 || !numbers.every((one) => Number.isSafeInteger(one) && Number(one) >= 0)) {
      return yield* new Invalid({ message: "after: expected the value of next in an earlier response" })
    }
    if (name !== nodeName(node)) continue
    if (made !== epoch) return yield* startAgain()
    const [subQueue = 0, stored = 0, memory = 0, until = 0] = numbers.map(Number)
    return { subQueue, stored, memory, until } satisfies Cursor
  }
  return null
})

interface Walk {
  readonly from: Cursor
  readonly pageSize: number
  /** True if `take` deletes messages. */
  readonly isChange: boolean
  /** Runs in the owner's turn. It returns the number of messages that it has taken to end the walk there. */
  readonly take: (subQueue: Outgoing, messages: ReadonlyArray<WaitingMessage>) => number | undefined
}

const readPage = Effect.fnUntraced(
  function* (node: Parts<"journal" | "reads">, { durable }: Outgoing, at: Cursor, limit: number) {
    if (durable === null || at.stored >= at.until) return { batch: Infinity, rows: [], hasMore: false }
    const { batch, page } = yield* readCommitted(node, { session: durable.number, after: at.stored, limit })
    const rows = page.filter(({ sequence }) => sequence <= at.until)
    return { batch, rows, hasMore: rows.length > 0 && rows.length === page.length && hasMore(page, limit) }
  }
)

/** Returns the sub-queue at the cursor, or else the next one. */
const enter = (subQueues: ReadonlyArray<Outgoing>, at: Cursor) => {
  const [subQueue] = subQueues.filter((one) => numberOf(one) >= at.subQueue).sort((one, other) =>
    numberOf(one) - numberOf(other)
  )
  if (subQueue === undefined) return undefined
  const isBegun = numberOf(subQueue) === at.subQueue && at.stored + at.memory + at.until > 0
  return {
    subQueue,
    at: isBegun ? at : { ...start, subQueue: numberOf(subQueue), until: subQueue.durable?.lastSequence ?? 0 }
  }
}

/** Returns the cursor for the next request, or null at the end. */
export const walkQueue = Effect.fnUntraced(
  function* (node: Parts<"journal" | "reads" | "scheduler">, queue: Queue, walk: Walk) {
    const { scheduler } = node
    const deadline = scheduler.refresh() + walkMillis
    let cursor = walk.from
    let isOver = false
    for (let steps = 0;; steps++) {
      const entered = yield* queue.inTurn((subQueues) => enter(subQueues, cursor))
      if (entered === undefined) return null
      const { at, subQueue } = entered
      if (isOver || (steps > 0 && scheduler.refresh() > deadline)) return at
      const page = yield* readPage(node, subQueue, at, walk.pageSize)
      cursor = yield* queue.inTurn((subQueues): Cursor => {
        if (!subQueues.includes(subQueue) || (walk.isChange && subQueue.backlog?.isCurrentAt(page.batch) === false)) {
          return at
        }
        const limit = Math.max(walk.pageSize, Math.ceil(subQueue.queue.size / maxStepsInMemory))
        const { messages, next } = waitingMessages(subQueue, at, page, limit)
        const count = walk.take(subQueue, messages)
        isOver = count !== undefined
        if (count === undefined || count === messages.length) {
          return next === null ? { ...start, subQueue: at.subQueue + 1 } : { ...at, ...next }
        }
        return messages.slice(0, count).reduce((before, { kind, number }) => ({ ...before, [kind]: number }), at)
      })
    }
  }
)
