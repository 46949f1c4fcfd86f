// Sessions that move to this node. The parts of a session are collected until it is complete. Then it is installed for
// the client that waits for it, merged into a present session, or adopted without a client. Late messages follow from
// the former holder, and each peer confirms that it sends nothing more there. Owned by Takeover. Invariants: each claim
// is answered once. The former holder gets a confirmation only for data that is on disk here. A client id is settled
// when nothing of it is on its way any more.
import type { Claimed, SessionHead, SessionState } from "../../session/move/RemoteSessions.ts"
import type { Sessions } from "../../session/Sessions.ts"
import type { StoredDelivery } from "../../store/Engine.ts"
import type { Journal } from "../../store/Journal.ts"
import { whenCommitted } from "../../store/whenCommitted.ts"
import type { Bus } from "../Bus.ts"
import type { SessionPart } from "./sessionFrames.ts"

/** After the late messages have arrived, this node waits this long for peers that have not confirmed, in ms. */
const slowestMillis = 1_000

interface Arrival {
  readonly clientId: string
  readonly token: number
  readonly from: string
  session: number
  head: Omit<SessionHead, "subscriptions"> | null
  readonly subscriptions: Array<SessionHead["subscriptions"][number]>
  readonly deliveries: Array<StoredDelivery>
  deadline: number
  isWhole: boolean
  /** Null: no claim waits for the session, or not yet. Without a claim it is merged or adopted. */
  done: ((claimed: Claimed) => void) | null
}

/**
 * A session that is here. This node still waits for late messages, and for all peers to confirm that their earlier
 * messages have arrived.
 */
interface Settling {
  readonly clientId: string
  readonly token: number
  readonly from: string
  deadline: number
  lateIsHere: boolean
  readonly unfenced: Set<string>
}

export interface ArrivalsOptions {
  readonly bus: Bus
  readonly sessions: Pick<Sessions, "adopt" | "with">
  readonly journal: Journal
  /** ms since 1970. */
  readonly now: () => number
  /** The longest time between two steps of the other node. */
  readonly moveMillis: number
  /** Runs the task in a turn of the cluster. */
  readonly post: (task: () => void) => void
  /** True while a claim for the client id is not answered. */
  readonly isClaiming: (clientId: string) => boolean
  /** The session is on disk here. Asks all peers to confirm, and tells the former holder. */
  readonly fence: (clientId: string, token: number, from: string) => void
  /** The late messages are on disk here, so the former holder may end its session. */
  readonly lateTaken: (clientId: string, token: number, from: string) => void
  /** True if the session has moved on to another node, or is about to. */
  readonly hasMovedOn: (clientId: string) => boolean
  readonly lateRefused: (clientId: string, token: number, from: string) => void
  /** The session is here, but no client has claimed it. */
  readonly adopted: (clientId: string, token: number) => void
  /** This move has ended. */
  readonly settled: (clientId: string, token: number) => void
  /** All moves of this client id to this node have ended. */
  readonly quiet: (clientId: string) => void
}

export class Arrivals {
  /** The number of moves that took too long. The client got a new session, and the old one is merged into it later. */
  late = 0
  private readonly options: ArrivalsOptions
  /** By client id. There may be several, because two nodes may send their sessions of one client at the same time. */
  private readonly arrivals = new Map<string, Array<Arrival>>()
  private readonly settling = new Map<string, Array<Settling>>()
  /** Client ids whose sessions the registry is adopting without a waiting client. */
  private readonly adopting = new Set<string>()

  constructor(options: ArrivalsOptions) {
    this.options = options
  }

  get size(): number {
    return this.arrivals.size + this.settling.size
  }

  /** True if a part of the session is still on its way. */
  has(clientId: string): boolean {
    return this.arrivals.has(clientId) || this.settling.has(clientId)
  }

  /** True if the session is not in the registry yet. */
  isComing(clientId: string): boolean {
    return this.arrivals.has(clientId) || this.adopting.has(clientId)
  }

  /**
   * A claim was answered. The node `from` will send the session. If `from` is "", the responsible member knows of no
   * session.
   */
  granted(clientId: string, token: number, from: string, done: (claimed: Claimed) => void): void {
    // The session may arrive before the answer, because the answer comes from another node. Or the answer was lost when
    // a member died, and the new responsible member does not know the session.
    const early = this.of(clientId, from, token) ?? (from === "" ? this.unclaimed(clientId) : undefined)
    if (early !== undefined) {
      early.done = done
      if (early.isWhole) this.arrived(early)
      return
    }
    if (from === "") return done({ _tag: "Granted", token, state: null })
    const arrival = this.expect(clientId, token, from, done)
    // The former holder has just died, and the responsible member did not know it yet.
    if (!this.options.bus.peers.has(from)) this.giveUp(arrival)
  }

  onPart(from: string, part: SessionPart): void {
    const { clientId, deliveries, head, last, late, none, session, subscriptions, token } = part
    if (late) return this.onLate(from, part)
    let arrival = this.of(clientId, from, token)
    if (arrival === undefined) {
      const isEarly = this.options.isClaiming(clientId)
      // No client waits for this session: two nodes had one, or the move took too long.
      if (!isEarly && (none || head === null)) return none ? this.options.settled(clientId, token) : undefined
      arrival = this.expect(clientId, token, from, null)
    }
    arrival.deadline = this.options.now() + this.options.moveMillis
    arrival.session = session
    if (head !== null) {
      // The other node begins again after an attempt that was interrupted.
      arrival.head = head
      arrival.subscriptions.length = 0
      arrival.deliveries.length = 0
    }
    for (const subscription of subscriptions) arrival.subscriptions.push(subscription)
    for (const delivery of deliveries) arrival.deliveries.push(delivery)
    arrival.isWhole = last
    if (last && (arrival.done !== null || !this.options.isClaiming(clientId))) this.arrived(arrival)
  }

  /** The session that came with this token is on disk. */
  installed(clientId: string, token: number): void {
    for (const settling of this.settling.get(clientId) ?? []) {
      if (settling.token !== token) continue
      settling.deadline = this.options.now() + this.options.moveMillis
      this.options.fence(clientId, token, settling.from)
    }
  }

  /** The peer confirms that this node gets all messages for the session from now on. */
  fencePassed(peer: string, clientId: string, token: number, from: string): void {
    const settling = this.settlingOf(clientId, from, token)
    if (settling === undefined) return
    settling.unfenced.delete(peer)
    this.settle(settling)
  }

  linkDown(peer: string): void {
    for (const arrival of [...this.arrivals.values()].flat()) if (arrival.from === peer) this.giveUp(arrival)
    for (const settling of [...this.settling.values()].flat()) {
      settling.unfenced.delete(peer)
      if (settling.from === peer) settling.lateIsHere = true
      this.settle(settling)
    }
  }

  tick(now: number): void {
    for (const arrival of [...this.arrivals.values()].flat()) if (now >= arrival.deadline) this.giveUp(arrival)
    for (const settling of [...this.settling.values()].flat()) if (now >= settling.deadline) this.end(settling)
  }

  // --- inside ------------------------------------------------------------------------------------------------------

  private of(clientId: string, from: string, token: number): Arrival | undefined {
    return this.arrivals.get(clientId)?.find((one) => one.from === from && one.token === token)
  }

  private unclaimed(clientId: string): Arrival | undefined {
    return this.arrivals.get(clientId)?.find(({ done, head }) => done === null && head !== null)
  }

  private settlingOf(clientId: string, from: string, token: number): Settling | undefined {
    return this.settling.get(clientId)?.find((one) => one.from === from && one.token === token)
  }

  private expect(clientId: string, token: number, from: string, done: Arrival["done"]): Arrival {
    const deadline = this.options.now() + this.options.moveMillis
    const arrival: Arrival = {
      clientId,
      token,
      from,
      session: 0,
      head: null,
      subscriptions: [],
      deliveries: [],
      deadline,
      isWhole: false,
      done
    }
    add(this.arrivals, clientId, arrival)
    return arrival
  }

  private arrived(arrival: Arrival): void {
    const { clientId, deliveries, done, from, head, session, subscriptions, token } = arrival
    if (head === null) {
      this.takeOut(arrival)
      this.options.settled(clientId, token)
      return done?.({ _tag: "Granted", token, state: null })
    }
    const { bus, now, moveMillis } = this.options
    add(this.settling, clientId, {
      clientId,
      token,
      from,
      deadline: now() + moveMillis,
      lateIsHere: !bus.peers.has(from),
      unfenced: new Set(bus.peers.keys())
    })
    this.takeOut(arrival)
    const state: SessionState = { ...head, subscriptions, deliveries, from: { node: from, session } }
    if (done !== null) return done({ _tag: "Granted", token, state })
    this.adopt(state, token)
    this.options.adopted(clientId, token)
  }

  /** Takes a session for which no client has connected. */
  adopt(state: SessionState, token: number): void {
    const { journal, post, sessions } = this.options
    const { clientId } = state.row
    this.adopting.add(clientId)
    sessions.adopt(state, (batch) => {
      post(() => this.adopting.delete(clientId))
      whenCommitted(journal, batch, () => post(() => this.installed(clientId, token)))
    })
  }

  private takeOut(arrival: Arrival): void {
    remove(this.arrivals, arrival.clientId, arrival)
    if (!this.has(arrival.clientId)) this.options.quiet(arrival.clientId)
  }

  private onLate(from: string, { clientId, deliveries, last, session, token }: SessionPart): void {
    const { hasMovedOn, journal, lateRefused, lateTaken, now, post, sessions } = this.options
    const taken = (batch: number) => {
      if (!last) return
      whenCommitted(journal, batch, () =>
        post(() => {
          lateTaken(clientId, token, from)
          const settling = this.settlingOf(clientId, from, token)
          if (settling === undefined) return
          settling.lateIsHere = true
          settling.deadline = Math.min(settling.deadline, now() + slowestMillis)
          this.settle(settling)
        }))
    }
    const settling = this.settlingOf(clientId, from, token)
    // If the session has ended in the meantime, its late messages are not needed.
    sessions.with(clientId, (found) => {
      if (found === undefined) {
        post(() => hasMovedOn(clientId) ? lateRefused(clientId, token, from) : taken(0))
        return
      }
      found.arrive({ node: from, session }, deliveries, taken)
      // The move was settled before these messages came.
      if (settling === undefined) found.release()
    })
    if (settling !== undefined) settling.deadline = this.options.now() + this.options.moveMillis
  }

  private settle(settling: Settling): void {
    if (settling.lateIsHere && settling.unfenced.size === 0) this.end(settling)
  }

  /** The session is complete, or nothing more will arrive. */
  private end(settling: Settling): void {
    const { clientId, token } = settling
    remove(this.settling, clientId, settling)
    // Another node may still be sending its session of this client.
    if (!this.settling.has(clientId)) this.options.sessions.with(clientId, (session) => session?.release())
    this.options.settled(clientId, token)
    if (!this.has(clientId)) this.options.quiet(clientId)
  }

  /** The client continues without the missing session. If it arrives later, it is merged. */
  private giveUp(arrival: Arrival): void {
    // The session is complete but was not claimed. It is kept.
    if (arrival.isWhole) return this.arrived(arrival)
    const { clientId, done, token } = arrival
    this.late++
    this.takeOut(arrival)
    this.options.settled(clientId, token)
    done?.({ _tag: "Granted", token, state: null })
  }
}

const add = <A>(map: Map<string, Array<A>>, key: string, value: A): void => {
  const list = map.get(key)
  if (list === undefined) map.set(key, [value])
  else list.push(value)
}

const remove = <A>(map: Map<string, Array<A>>, key: string, value: A): void => {
  const list = map.get(key)?.filter((one) => one !== value) ?? []
  if (list.length === 0) map.delete(key)
  else map.set(key, list)
}
