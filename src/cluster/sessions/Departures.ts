// Sessions that leave this node because their clients have connected to another one. A session is sent in parts and
// kept here until the other node has it on disk. Then late messages are sent, and only then the session ends here.
// Owned by Takeover. Invariants: a session ends here only after the other node has confirmed that it has it. Messages
// that arrive here before all nodes know the new place are sent after the session.
import type { SessionDeparture } from "../../session/move/RemoteSessions.ts"
import type { StoredDelivery } from "../../store/Engine.ts"
import { type Bus, FrameKind, type Members } from "../Bus.ts"
import type { SetVersion } from "../routes/routeFrames.ts"
import type { Yield } from "./directoryFrames.ts"
import { sessionFrame } from "./sessionFrames.ts"

/** The phases of a departure. */
const Sending = 0
const Sent = 1
/** The other node has the session. The nodes in `unfenced` may still send messages only to this node. */
const Fencing = 2
const Finishing = 3
/** The late messages are sent, but the other node has not confirmed them. */
const Ending = 4
/** All is sent, but some nodes may not know the new place yet. Their messages are passed on. */
const Trailing = 5

interface Leaving {
  readonly order: Yield
  readonly departure: SessionDeparture
  readonly formerToken: number
  phase: 0 | 1 | 2 | 3 | 4 | 5
  deadline: number
  readonly fenced: Set<string>
  readonly unfenced: Set<string>
  /** The version of the other node's routes when it got the session. */
  routes: SetVersion
  trails: boolean
  /** In the phase Trailing: the next time to ask the others and to send new messages. */
  nextLook: number
  lookMillis: number
  readonly ended: (moved: boolean) => void
  /** True while the link has no room. */
  waiting: boolean
  reading: boolean
  /** The page that was read. The deliveries from `at` on are not sent yet. */
  page: ReadonlyArray<StoredDelivery>
  at: number
  /** True if there is another page. */
  more: boolean
  /** False if a frame still has to be sent even without deliveries, for the head or for an empty last page. */
  isSaid: boolean
}

export interface DeparturesOptions {
  readonly bus: Bus
  readonly members: Pick<Members, "present">
  readonly now: () => number
  /** The longest time between two steps of the other node. */
  readonly moveMillis: number
  /** Asks the peer to confirm as soon as it knows these routes of the other node. */
  readonly ask: (peer: string, order: Yield, routes: SetVersion) => void
  /** Runs the task in a turn of the cluster. */
  readonly post: (task: () => void) => void
  /** The move has failed, and the session stays here. */
  readonly onStayed: (clientId: string, formerToken: number) => void
  /** Messages that arrive from now on do not move with the session. The nodes in `fenced` have confirmed. */
  readonly onMarked?: (order: Yield, fenced: ReadonlySet<string>) => void
  /** The session is on the other node. Messages that arrive here still follow for a while. */
  readonly onTrails?: (order: Yield) => void
  /** The session has ended here. `batch` has its end, and after that batch it will not be sent again. */
  readonly onEnded: (order: Yield, session: number, batch: number) => void
}

/** Stands for this node as the origin of messages. */
const here = ""
const nothing: ReadonlyArray<StoredDelivery> = []

/**
 * After this time the session no longer waits for nodes that have not confirmed, in ms. They may be slow or have no
 * link to the other node. Their messages follow later.
 */
const trailAfterMillis = 1_000
const firstLookMillis = 1_000
const longestLookMillis = 30_000

export class Departures {
  private readonly options: DeparturesOptions
  private readonly leaving = new Map<string, Leaving>()
  private readonly waiting = new Map<string, Array<Leaving>>()
  stayed = 0

  constructor(options: DeparturesOptions) {
    this.options = options
  }

  get size(): number {
    return this.leaving.size
  }

  /** True while the other node does not have the session with its late messages. */
  has(clientId: string): boolean {
    return this.leaving.get(clientId)?.trails === false
  }

  /** True while a part of the session is still here. */
  knows(clientId: string): boolean {
    return this.leaving.has(clientId)
  }

  /** The client has come back to this node. The messages that are left here are for its present session. */
  recall(clientId: string): void {
    const leaving = this.leaving.get(clientId)
    if (leaving?.trails === true) this.abort(leaving)
  }

  /** The session has moved on from the other node. The directory has to find it again. */
  refused(clientId: string, token: number): void {
    const leaving = this.of(clientId, token)
    if (leaving !== undefined) this.abort(leaving)
  }

  /** If `departure` is null, there is no session to move. */
  begin(
    order: Yield,
    departure: SessionDeparture | null,
    formerToken: number,
    ended: (moved: boolean) => void = () => {}
  ): void {
    const { clientId, to, token } = order
    if (departure === null) {
      const part = {
        clientId,
        token,
        session: 0,
        none: true,
        late: false,
        last: true,
        head: null,
        subscriptions: [],
        deliveries: []
      }
      this.options.bus.send(to, FrameKind.SessionPart, sessionFrame(part, 0, this.options.now()).body)
      return
    }
    const leaving: Leaving = {
      order,
      departure,
      formerToken,
      phase: Sending,
      deadline: this.options.now() + this.options.moveMillis,
      fenced: new Set(),
      unfenced: new Set(),
      routes: { epoch: 0, version: 0 },
      trails: false,
      nextLook: 0,
      lookMillis: firstLookMillis,
      ended,
      waiting: false,
      reading: false,
      page: nothing,
      at: 0,
      more: true,
      isSaid: false
    }
    const before = this.leaving.get(clientId)
    if (before?.trails === true) this.abort(before)
    if (this.leaving.has(clientId)) this.behind(leaving)
    else this.start(leaving)
  }

  /**
   * This client had a second session, from a time when nodes had no link to each other. They leave one after the other.
   */
  private behind(leaving: Leaving): void {
    const { clientId } = leaving.order
    const queue = this.waiting.get(clientId)
    if (queue === undefined) this.waiting.set(clientId, [leaving])
    else queue.push(leaving)
  }

  private start(leaving: Leaving): void {
    leaving.deadline = this.options.now() + this.options.moveMillis
    this.leaving.set(leaving.order.clientId, leaving)
    this.goOn(leaving)
  }

  private over({ order: { clientId } }: Leaving): void {
    this.leaving.delete(clientId)
    const queue = this.waiting.get(clientId)
    const next = queue?.shift()
    if (queue?.length === 0) this.waiting.delete(clientId)
    if (next !== undefined) this.start(next)
  }

  /** The other node has everything that was sent on disk. */
  taken(clientId: string, token: number, routes: SetVersion): void {
    const leaving = this.of(clientId, token)
    if (leaving?.phase === Ending) return this.restTaken(leaving)
    if (leaving === undefined || leaving.phase >= Fencing) return
    leaving.phase = Fencing
    leaving.routes = routes
    const { bus, now } = this.options
    // This node knows the routes of the other one now, so messages that are published here go there.
    leaving.fenced.add(here).add(leaving.order.to)
    leaving.departure.accepts((origin) => !leaving.fenced.has(origin))
    // Members without a link send nothing here. They send the messages that they keep for this node to the session's
    // new node, when they know it (forward/SessionGaps.ts).
    for (const name of bus.peers.keys()) if (!leaving.fenced.has(name)) leaving.unfenced.add(name)
    leaving.deadline = now() + trailAfterMillis
    this.finishFenced(leaving)
  }

  /** The peer confirms that the other node gets all messages for the session from now on. */
  fencePassed(peer: string, clientId: string, token: number): void {
    const leaving = this.of(clientId, token)
    if (leaving === undefined) return
    leaving.fenced.add(peer)
    leaving.unfenced.delete(peer)
    if (leaving.phase === Fencing) this.finishFenced(leaving)
  }

  /** This node asks the peer again, because the request of the other node may have come too early. */
  linkUp(peer: string): void {
    for (const leaving of this.leaving.values()) {
      if (leaving.phase === Fencing && leaving.unfenced.has(peer)) {
        this.options.ask(peer, leaving.order, leaving.routes)
      }
    }
  }

  linkDown(peer: string): void {
    for (const leaving of this.leaving.values()) {
      if (leaving.order.to === peer) this.abort(leaving)
      else if (leaving.unfenced.delete(peer) && leaving.phase === Fencing) this.finishFenced(leaving)
    }
  }

  writable(peer: string): void {
    for (const leaving of this.leaving.values()) {
      if (leaving.order.to !== peer || !leaving.waiting) continue
      leaving.waiting = false
      this.goOn(leaving)
    }
  }

  tick(now: number): void {
    const { bus, members } = this.options
    for (const leaving of this.leaving.values()) {
      const { phase, unfenced } = leaving
      if (phase === Fencing || phase === Trailing) {
        // A node that has died in the meantime will not confirm.
        for (const name of unfenced) {
          if (!bus.peers.has(name) && !members.present.includes(name)) unfenced.delete(name)
        }
        if (phase === Fencing) this.finishFenced(leaving)
        else if (unfenced.size === 0 || now >= leaving.nextLook) this.look(leaving)
      }
      if (now < leaving.deadline || leaving.phase === Trailing) continue
      if (leaving.phase === Fencing) this.trail(leaving)
      else this.abort(leaving)
    }
  }

  /** Some node has not confirmed. Its messages are passed on as they arrive. */
  private trail(leaving: Leaving): void {
    leaving.trails = true
    leaving.departure.accepts((origin) => leaving.unfenced.has(origin))
    leaving.departure.mark()
    this.options.onMarked?.(leaving.order, new Set([...leaving.fenced, ...leaving.unfenced]))
    this.sendRest(leaving)
  }

  private look(leaving: Leaving): void {
    if (leaving.unfenced.size === 0) return this.finishFenced(leaving)
    for (const name of leaving.unfenced) this.options.ask(name, leaving.order, leaving.routes)
    leaving.departure.mark()
    this.sendRest(leaving)
  }

  private restTaken(leaving: Leaving): void {
    if (leaving.unfenced.size === 0) return this.end(leaving)
    if (leaving.phase === Ending) this.options.onTrails?.(leaving.order)
    leaving.phase = Trailing
    leaving.nextLook = this.options.now() + leaving.lookMillis
    leaving.lookMillis = Math.min(longestLookMillis, leaving.lookMillis * 2)
    leaving.ended(true)
  }

  private of(clientId: string, token: number): Leaving | undefined {
    const leaving = this.leaving.get(clientId)
    return leaving?.order.token === token ? leaving : undefined
  }

  private finishFenced(leaving: Leaving): void {
    if (leaving.unfenced.size > 0) return
    // From now on the other node gets all messages itself.
    leaving.departure.accepts(() => false)
    leaving.departure.mark()
    this.options.onMarked?.(leaving.order, leaving.fenced)
    this.sendRest(leaving)
  }

  private sendRest(leaving: Leaving): void {
    leaving.phase = Finishing
    leaving.deadline = this.options.now() + this.options.moveMillis
    leaving.more = true
    this.goOn(leaving)
  }

  /** Sends the page that was read while the link has room, and reads the next one. */
  private goOn(leaving: Leaving): void {
    const { departure, page, phase } = leaving
    const size = isAtHead(leaving) ? departure.head.subscriptions.length : page.length
    if (leaving.reading || (phase !== Sending && phase !== Finishing)) return
    while (!leaving.isSaid || leaving.at < size) {
      if (this.options.bus.isCongested(leaving.order.to) || !this.sendOne(leaving)) {
        leaving.waiting = true
        return
      }
    }
    if (!leaving.more) return
    leaving.reading = true
    departure.read((read, more) => this.options.post(() => this.onPage(leaving, read, more)))
  }

  private onPage(leaving: Leaving, page: ReadonlyArray<StoredDelivery>, more: boolean): void {
    leaving.reading = false
    if (this.leaving.get(leaving.order.clientId) !== leaving) return
    leaving.page = page
    leaving.at = 0
    leaving.more = more
    leaving.isSaid &&= more || page.length > 0
    // No message has arrived since the last look.
    if (leaving.lookMillis > firstLookMillis && page.length === 0 && !more && leaving.unfenced.size > 0) {
      leaving.isSaid = true
      return this.restTaken(leaving)
    }
    this.goOn(leaving)
  }

  /** Sends one frame. Returns false if the link has no room. */
  private sendOne(leaving: Leaving): boolean {
    const { at, departure: { head, session }, more, order, page, phase } = leaving
    const { clientId, to, token } = order
    const isHead = isAtHead(leaving)
    const part = {
      clientId,
      token,
      session,
      none: false,
      late: phase === Finishing,
      last: !more,
      head: isHead ? head : null,
      subscriptions: isHead ? head.subscriptions : [],
      deliveries: page
    }
    const { body, next } = sessionFrame(part, at, this.options.now())
    if (!this.options.bus.send(to, FrameKind.SessionPart, body)) return false
    leaving.at = next
    leaving.isSaid = true
    leaving.deadline = this.options.now() + this.options.moveMillis
    if (!more && next >= page.length) leaving.phase = phase === Sending ? Sent : Ending
    return true
  }

  /** The other node has the complete session on disk. */
  private end(leaving: Leaving): void {
    const { departure, order } = leaving
    departure.finish((batch) => this.options.onEnded(order, departure.session, batch))
    this.over(leaving)
    leaving.ended(true)
  }

  private abort(leaving: Leaving): void {
    const { departure, ended, formerToken, order } = leaving
    this.stayed++
    departure.abort(() =>
      this.options.post(() => {
        this.options.onStayed(order.clientId, formerToken)
        ended(false)
      })
    )
    this.over(leaving)
  }
}

const isAtHead = ({ page, phase }: Leaving): boolean => phase === Sending && page === nothing
