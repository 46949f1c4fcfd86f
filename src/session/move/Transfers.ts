// Puts the sessions of other nodes into the registry, takes leaving ones out, and merges two sessions of one client. A
// part of the registry, in its turns.
// Invariant: if the store has two sessions of one client and the messages of both count, one is marked as outdated. So
// a crash during a move or a merge loses none of them.
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { whenCommitted, whenCommittedOrStalled } from "../../store/whenCommitted.ts"
import type { Session } from "../Session.ts"
import type { SessionServices } from "../SessionServices.ts"
import { applyFact } from "./applyFact.ts"
import { mergeInto } from "./mergeInto.ts"
import { mergeOnNode } from "./mergeOnNode.ts"
import { type Readout, type RemoteSessions, type SessionState, takenOverElsewhere } from "./RemoteSessions.ts"

/** The registry, as the transfers see it. */
export interface TransferringRegistry {
  readonly services: SessionServices
  readonly remote: RemoteSessions | null
  get(clientId: string): Session | undefined
  create(clientId: string, services: SessionServices): Session
  enter(session: Session): void
  remove(clientId: string): void
}

const none: ReadonlyArray<Session> = []

export class Transfers {
  private readonly registry: TransferringRegistry
  /** The sessions that have left the registry, for another node or for a merge on this one. */
  private readonly departing = new Map<string, ReadonlyArray<Session>>()

  constructor(registry: TransferringRegistry) {
    this.registry = registry
  }

  *all(): Iterable<Session> {
    for (const sessions of this.departing.values()) yield* sessions
  }

  of(clientId: string): ReadonlyArray<Session> {
    return this.departing.get(clientId) ?? none
  }

  // --- a session comes ---------------------------------------------------------------------------------------------

  /** `done` gets the batch that has the session. */
  install(state: SessionState, services: SessionServices, done: (batch: number) => void): void {
    const { registry } = this
    const { clientId, outdated, token } = state.row
    const present = this.living(clientId)
    applyFact(present)
    if (present !== undefined) {
      const isNewer = present.isOutdated || (present.isOfClient && outdated !== true && (token ?? 0) > present.token)
      if (!isNewer) return this.merge(present, state, done)
      present.outdate()
      registry.remove(clientId)
    }
    if (outdated !== true) this.outdate(clientId)
    const session = registry.create(clientId, services)
    session.token = (session.isOfClient ? token : undefined) ?? registry.remote?.tokenOf(clientId) ?? 0
    session.install(state, done)
    applyFact(session)
    if (present !== undefined) this.mergeAtHome(present)
  }

  /**
   * Takes an early part of a bridge's long queue. A new session begins without subscriptions, so new messages still
   * join the end of the queue on the other node.
   */
  installEarly(state: SessionState, services: SessionServices): void {
    const session = this.living(state.row.clientId) ?? this.beginEmpty(state, services)
    session.command({ _tag: "Step", run: () => session.move.takeEarly(state) })
  }

  private beginEmpty(state: SessionState, services: SessionServices): Session {
    const { clientId } = state.row
    const nothing = { subscriptions: [], deliveries: [], seen: [], received: undefined, from: { node: "", session: 0 } }
    const session = this.registry.create(clientId, services)
    session.token = this.registry.remote?.tokenOf(clientId) ?? 0
    session.install({ ...state, ...nothing }, () => {})
    session.move.stopHolding()
    session.move.awaitsSubscriptions = true
    return session
  }

  // --- a session goes ----------------------------------------------------------------------------------------------

  /** With `end`, the session only ends. The reply is null if there is nothing to move. */
  yieldUp(clientId: string, end: boolean, reply: (readout: Readout | null) => void): void {
    const session = this.living(clientId)
    if (session === undefined) return reply(null)
    this.registry.remove(clientId)
    const { journal } = this.registry.services
    // Until its end is on disk, a crash would bring the session and its will back. A will alone is no reason to make the
    // client wait for a store that is down.
    const wait = session.durable === null ? whenCommittedOrStalled : whenCommitted
    const isStored = session.durable !== null || session.details.will !== null
    const ended = () => wait(journal, isStored ? journal.barrier() : 0, () => reply(null))
    if (end) {
      session.returned()
      session.forget()
      session.command({ _tag: "End", reasonCode: ReasonCode.SessionTakenOver, reason: takenOverElsewhere })
    }
    this.add(session)
    session.command({ _tag: "Depart", reply: (readout) => readout === null ? ended() : reply(readout) })
  }

  /** The session could not leave. If its client has come back meanwhile, the new session gets its messages. */
  stayed(session: Session): void {
    if (!this.delete(session) || session.isFinished) return
    applyFact(session)
    const present = this.living(session.clientId)
    if (present === undefined) return this.registry.enter(session)
    if (!present.isOutdated || session.isOutdated) return this.mergeAtHome(session)
    this.registry.remove(session.clientId)
    this.registry.enter(session)
    this.mergeAtHome(present)
  }

  /** Returns false if the session was not departing. */
  delete(session: Session): boolean {
    const { clientId } = session
    const before = this.of(clientId)
    if (!before.includes(session)) return false
    if (before.length === 1) this.departing.delete(clientId)
    else this.departing.set(clientId, before.filter((other) => other !== session))
    return true
  }

  private add(session: Session): void {
    const before = this.of(session.clientId)
    if (!before.includes(session)) this.departing.set(session.clientId, [...before, session])
  }

  // --- two sessions of one client ----------------------------------------------------------------------------------

  /** The client gets another session on this node, although a former one has not finished its move. */
  outdate(clientId: string): void {
    for (const session of this.of(clientId)) if (session.isLeaving) session.outdate()
  }

  /** Removes the session of this client id from the registry if no client may resume it. */
  takeOutdated(clientId: string): Session | undefined {
    const session = this.living(clientId)
    if (session?.isOutdated !== true) return undefined
    this.registry.remove(clientId)
    return session
  }

  /** The store has two sessions of one client, and the registry has the later one. */
  restoredTwice(earlier: Session, later: Session): void {
    if (earlier.isOutdated || (earlier.kind === "bridge" && earlier.token > 0)) return this.add(earlier)
    if (later.isOutdated) {
      this.registry.remove(later.clientId)
      this.registry.enter(earlier)
      return this.add(later)
    }
    // The broker was killed just after one session had replaced the other.
    earlier.command({ _tag: "End", reasonCode: ReasonCode.SessionTakenOver, reason: "" })
  }

  /** Begins the merges that the end of the former process has interrupted. Called once the facts are restored. */
  mergeRestored(): void {
    for (const session of [...this.all()]) if (!session.isLeaving) this.stayed(session)
  }

  /** Merges a session that is not in the registry into the one that its client has now. */
  mergeAtHome(older: Session): void {
    const { clientId } = older
    const newer = this.registry.get(clientId)
    if (newer === undefined) return
    this.add(older)
    mergeOnNode({
      older,
      newer,
      isCurrent: () => this.living(clientId) === newer,
      merge: (state, done) => this.merge(newer, state, done),
      stayed: () => this.registry.remote?.stayed(clientId)
    })
  }

  private merge(present: Session, state: SessionState, done: (batch: number) => void): void {
    if (this.isAnothers(present, state)) return this.giveUp(present, state, done)
    present.command({ _tag: "Step", run: () => mergeInto(present, state, done) })
  }

  private isAnothers({ userName }: Session, { row }: SessionState): boolean {
    return this.registry.services.settings.authentication.takeover === "same_user" && row.userName !== undefined &&
      userName !== undefined && row.userName !== userName
  }

  /**
   * Two users had a session of this client id while their nodes did not see each other. Neither gets the messages of
   * the other.
   */
  private giveUp(present: Session, { deliveries, row }: SessionState, done: (batch: number) => void): void {
    const { counters, journal, log } = this.registry.services
    counters.deliveries_dropped_denied_total += deliveries.length
    log.warning("session of another user dropped: its client id was taken meanwhile", () => ({
      client_id: row.clientId,
      user_name: row.userName ?? undefined,
      current_user_name: present.userName ?? undefined,
      deliveries: deliveries.length
    }))
    present.command({
      _tag: "Step",
      run: () => {
        present.move.keepOut()
        done(journal.barrier())
      }
    })
  }

  private living(clientId: string): Session | undefined {
    const session = this.registry.get(clientId)
    return session?.isFinished === false ? session : undefined
  }
}
