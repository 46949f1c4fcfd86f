// Drops the oldest messages of sessions above their share of the disk when the store is short of space, so that one
// stuck subscriber cannot stop all publishers. It concerns the sessions of clients whose `queue.capacity` is automatic.
// All other queues keep their messages, and a full store refuses the publishers. The SpaceBudget calls it, and
// outgoing/planEviction.ts chooses the queues.
// Invariant: one round runs at a time. It ends when the store has committed its drops, so the next one sees their effect.
import { sumOf } from "../../base/std/collections.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import { tenantOfOwner } from "../../metrics/ledger/Owner.ts"
import type { SpaceUser } from "../../store/StoredState.ts"
import { tiesMessages } from "../router/SharedGroup.ts"
import { isShared } from "../router/Subscription.ts"
import { type EvictionLimits, planEviction, type QueueSize } from "./outgoing/planEviction.ts"
import { storedSizeOf } from "./outgoing/queueCapacity.ts"
import type { Session } from "./Session.ts"
import type { Sessions } from "./Sessions.ts"
import type { SessionServices } from "./SessionServices.ts"

/** The budget of the queues in a store that cannot see its disk, and the part of it that one round frees. */
const unmeasuredBudgetBytes = 10 * 1024 ** 3
const unmeasuredSlack = 1 / 32
const unmeasuredShareBytes = unmeasuredBudgetBytes / 4
/** Above this multiple of their guaranteed part, streams can give way too. They delete whole segments. */
const streamMargin = 1.5
/** After a search without a result, the next one waits this long, unless the store grows by this part of `keepBytes`. */
const pauseMillis = 1_000
const pauseGrowth = 1 / 32
/** A round does not wait longer for a queue, because a full one under a flood is always dropping. */
const roundMillis = 60_000

interface Candidate extends QueueSize {
  readonly clientId: string
  /** Starts to drop. The result says whether that is finished. */
  evict(count: number): () => boolean
}

interface Round {
  readonly freedBytes: number
  readonly evictableBytes: number
  readonly unfinished: Array<() => boolean>
  readonly deadline: number
  /** The batch with the last drop, once all queues are finished. */
  batch: number | undefined
}

export class QueueEviction implements SpaceUser {
  private readonly sessions: Sessions
  private readonly services: SessionServices
  private round: Round | undefined
  private pause = { until: -Infinity, belowBytes: 0 }

  constructor(sessions: Sessions) {
    this.sessions = sessions
    this.services = sessions.services
  }

  get evictableBytes(): number {
    return this.round?.evictableBytes ?? 0
  }

  follow(committed: number): void {
    const { round, services: { budget, journal, ledger, scheduler } } = this
    if (round !== undefined) {
      if (scheduler.now >= round.deadline) round.unfinished.length = 0
      while (round.unfinished.at(-1)?.() === true) round.unfinished.pop()
      if (round.unfinished.length > 0 || committed < (round.batch ??= journal.barrier())) return
      this.round = undefined
    }
    if (budget.limitBytes < Infinity) return
    if (ledger.held.queued_bytes.total > unmeasuredBudgetBytes) this.keepUnmeasuredBudget()
  }

  freeSpace(bytes: number, keepBytes: number): number {
    if (this.round !== undefined) return this.round.freedBytes
    const { pause, services: { budget: { limitBytes, shareBytes, usedBytes }, scheduler: { now }, streams } } = this
    if (now < pause.until && bytes < pause.belowBytes) return 0
    const queues = [...this.candidates()]
    const total = sumOf(queues, (queue) => queue.bytes)
    // Queues count a shared message each, but the store has it once.
    const sharing = Math.max(1, total / usedBytes)
    const spareBytes = streams.bytes > streamMargin * keepBytes ? total - keepBytes : total
    const wantedBytes = Math.min(bytes * sharing, spareBytes)
    const limits = { wantedBytes, bytesOfOne: bytes, shareBytes }
    const freed = this.begin(queues, limits, sharing, usedBytes - limitBytes)
    if (freed === 0) this.pause = { until: now + pauseMillis, belowBytes: bytes + keepBytes * pauseGrowth }
    return freed
  }

  private keepUnmeasuredBudget(): void {
    const { now } = this.services.scheduler
    if (now < this.pause.until) return
    this.pause = { until: now + pauseMillis, belowBytes: 0 }
    const queues = [...this.candidates()]
    const excess = sumOf(queues, ({ bytes }) => bytes) - unmeasuredBudgetBytes
    if (excess <= 0) return
    const wantedBytes = excess + unmeasuredSlack * unmeasuredBudgetBytes
    this.begin(queues, { wantedBytes, bytesOfOne: Infinity, shareBytes: unmeasuredShareBytes }, 1, 0)
  }

  /** Returns the bytes that the round frees. No message is dropped if the queues cannot free `neededBytes`. */
  private begin(
    queues: ReadonlyArray<Candidate>,
    limits: EvictionLimits,
    sharing: number,
    neededBytes: number
  ): number {
    const plan = planEviction(queues, limits)
    const evictableBytes = Math.min(plan.evictableBytes, this.services.budget.usedBytes || Infinity)
    const counts = [...plan.counts].sort(([, one], [, other]) => other - one)
    const [largest] = counts
    if (largest === undefined || evictableBytes <= neededBytes) return 0
    const freedBytes = sumOf(counts, ([{ bytes, messages }, count]) => count * bytes / messages) / sharing
    const unfinished = counts.map(([queue, count]) => queue.evict(count))
    const deadline = this.services.scheduler.now + roundMillis
    this.round = { freedBytes, evictableBytes, unfinished, deadline, batch: undefined }
    const fields = { queues: counts.length, messages: sumOf(counts, ([, count]) => count), most: largest[0].clientId }
    this.services.log.warning("store: short of space, long queues drop their oldest messages", fields, raisedBeside)
    return freedBytes
  }

  private *candidates(): Iterable<Candidate> {
    const { now } = this.services.scheduler
    for (const session of this.sessions.ofClients()) {
      const { awaitedSince, clientId, connected, durable, isLeaving, pending, services: { settings } } = session
      if (durable === null || pending === 0 || isLeaving || settings.queue.capacity > 0 || holdsJobs(session)) continue
      const load = session.storedLoad
      if (load.storedMessages <= 0) continue
      const absentMillis = connected ? undefined : now - awaitedSince
      const tenant = tenantOfOwner(session.owner)
      const evict = (count: number) => evictFrom(session, count)
      yield { clientId, messages: load.storedMessages, bytes: storedSizeOf(load), absentMillis, evict, tenant }
    }
  }
}

/** These strategies put the jobs of a shared group into the queue of a connected member. */
const holdsJobs = ({ connected, services: { settings }, subscriptions }: Session): boolean =>
  connected && tiesMessages(settings.shared.strategy) && subscriptions?.topicFilters().some(isShared) === true

/** Only the session's turn changes its queue. */
const evictFrom = (session: Session, count: number): () => boolean => {
  let hasBegun = false
  const run = () => {
    session.outgoing.evict(count)
    hasBegun = true
  }
  session.command({ _tag: "Step", run })
  return () => session.isFinished || (hasBegun && !session.outgoing.isDropping)
}
