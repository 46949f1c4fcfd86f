// Counts the users of all shared messages again. A damaged delivery does not tell which message it used, so that message
// would stay for ever. Part of a Checkpoint, which runs it in steps after it has written its last chunk.
// Invariant: a step that fails can be done again.
import { countUser, type Queues } from "./Queues.ts"
import {
  type CheckpointTables,
  type ChunkHead,
  lastSequence,
  noWrites,
  type QueueSums,
  ready,
  type Step
} from "./Tables.ts"

const chunksAtOnce = 32
const messagesAtOnce = 4_096

/** A queue with shared deliveries, and the sequence from which it is not counted yet. */
interface Uncounted {
  readonly session: number
  from: number
}

export class Recount<Wait> {
  private readonly tables: CheckpointTables<Wait>
  private readonly queues: Queues<Wait>
  private readonly users = new Map<number, number>()
  private uncounted: Array<Uncounted> | undefined
  private correctedUpTo = 0

  constructor(tables: CheckpointTables<Wait>, queues: Queues<Wait>) {
    this.tables = tables
    this.queues = queues
  }

  /** Ends with one write, as each checkpoint step does. Returns true when all messages have the right number. */
  *step(): Step<Wait, boolean> {
    const { queues } = this.tables
    this.uncounted ??= (yield* queues.readSums(0, lastSequence))
      .filter(hasShared).map(({ session }) => ({ session, from: 0 }))
    const isCounted = yield* this.countSome(this.uncounted)
    const stored = isCounted ? yield* queues.listUsers?.(this.correctedUpTo, messagesAtOnce) ?? ready([]) : []
    const wrong = stored.flatMap(({ message, users }) => {
      const counted = this.users.get(message) ?? 0
      return counted === users ? [] : { message, users: counted }
    })
    yield* this.tables.write({
      ...noWrites,
      changedMessages: wrong.filter(({ users }) => users > 0),
      removedMessages: wrong.filter(({ users }) => users === 0).map(({ message }) => message)
    })
    this.correctedUpTo = stored.at(-1)?.message ?? this.correctedUpTo
    return isCounted && stored.length === 0
  }

  /** Returns true when no queue is left. */
  private *countSome(uncounted: Array<Uncounted>): Step<Wait, boolean> {
    for (let chunks = 0; chunks < chunksAtOnce;) {
      const queue = uncounted.at(-1)
      if (queue === undefined) return true
      const heads = yield* this.count(queue)
      const last = heads.at(-1)?.last
      if (last === undefined) uncounted.pop()
      else queue.from = last + 1
      chunks += heads.length
    }
    return false
  }

  /** Counts the next chunks of a queue, and returns their heads. */
  private *count({ from, session }: Uncounted): Step<Wait, ReadonlyArray<ChunkHead>> {
    const [found = []] = yield* this.tables.queues.readHeads([{ session, from, to: lastSequence }], chunksAtOnce)
    const heads = found.filter(({ first }) => first >= from)
    const shared = heads.filter(hasShared)
    const bodies = shared.length === 0 ? [] : yield* this.tables.queues.readChunks(shared)
    for (const [index, head] of shared.entries()) {
      const records = this.queues.recordsOf(head, bodies[index] ?? new Uint8Array(0))
      for (const record of records) countUser(this.users, record, 1)
    }
    return heads
  }
}

const hasShared = ({ deliveries, inline }: QueueSums): boolean => deliveries > inline
