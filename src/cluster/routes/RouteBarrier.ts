// Waits until the linked nodes know this node's subscriptions. Then they forward the reply to a message that is published
// next. Each peer has at most one open question, so the callers that come meanwhile share the next one.
// Invariant: no caller waits for longer than `limitMillis`.
import { setTimeout as sleep } from "node:timers/promises"
import { getOrInsert } from "../../base/std/collections.ts"
import type { Bus, BusPart, Peer } from "../Bus.ts"
import { WritePacer } from "../links/SendQueue.ts"
import type { PeerRequests } from "../requests/PeerRequests.ts"
import { requestKind } from "../requests/RequestKind.ts"
import type { RouteExchange } from "./RouteExchange.ts"
import type { SetVersion } from "./routeRows.ts"

/** The question follows the routes on the link. The response is false while a complete set is still on its way. */
const routesKnown = requestKind<SetVersion, boolean>("routes known", { limitMillis: Infinity, isUrgent: true })
const limitMillis = 1_000
/** A node that lacks the routes looks again at this interval, and responds after half of the limit. */
const pollMillis = 10

interface BarrierParts {
  readonly bus: Pick<Bus, "peers">
  readonly routes: RouteExchange
  readonly requests: PeerRequests
  /** Runs the task in the cluster's turn. Returns false if the cluster does not run. */
  readonly post: (task: () => void) => boolean
  /** The steady time in ms. */
  readonly now: () => number
}

/** What one peer has confirmed on its present link. */
interface Confirmation {
  version: number
  /** Infinity: no question is open. */
  askedAt: number
}

/** The callers of one turn. */
interface Batch {
  /** Infinity until the cluster's turn has sent the routes. */
  version: number
  readonly callers: Array<() => void>
  readonly timer: ReturnType<typeof setTimeout>
}

export class RouteBarrier implements BusPart {
  private readonly parts: BarrierParts
  private readonly confirmations = new Map<string, Confirmation>()
  /** The oldest comes first. */
  private readonly batches: Array<Batch> = []
  /** Each question wakes two processes. So under load, questions keep the pace of the routes. */
  private readonly pacer = new WritePacer<string>((peer) => void this.parts.post(() => this.ask(peer)))

  constructor(parts: BarrierParts) {
    const { now, requests, routes } = this.parts = parts
    requests.serve(routesKnown, async (version, { peer, signal }) => {
      const end = now() + limitMillis / 2
      while (!routes.hasReached(peer, version) && !signal.aborted && now() < end) await sleep(pollMillis)
      return routes.hasReached(peer, version)
    })
  }

  /** Returns true if a peer may lack one of these routes. Then `known` is called later. */
  holds(keys: ReadonlyArray<string>, known: () => void): boolean {
    const confirmed = this.confirmedByAll()
    return confirmed !== Infinity && this.parts.routes.mayLack(confirmed, keys) && this.join(known)
  }

  /** Waits for all present routes. */
  pass(): Promise<void> {
    return new Promise((resolve) => void (this.join(resolve) || resolve()))
  }

  linkDown({ name }: Peer): void {
    this.confirmations.delete(name)
    this.advance()
  }

  private join(caller: () => void): boolean {
    const last = this.batches.at(-1)
    if (last?.version === Infinity) return last.callers.push(caller) > 0
    const { post, routes } = this.parts
    const isPosted = post(() => {
      routes.flush()
      batch.version = routes.ownVersion.version
      this.advance()
    })
    if (!isPosted) return false
    const timer = setTimeout(() => this.release(this.batches.indexOf(batch) + 1), limitMillis)
    const batch: Batch = { version: Infinity, callers: [caller], timer }
    this.batches.push(batch)
    return true
  }

  /**
   * Returns Infinity if there is nobody to wait for. A peer that has let the limit pass does not count until it
   * responds. Otherwise a frozen node would cost each SUBSCRIBE a second.
   */
  private confirmedByAll(): number {
    const lateBefore = this.parts.now() - limitMillis
    let least = Infinity
    for (const peer of this.parts.bus.peers.keys()) {
      const { askedAt, version } = this.confirmationOf(peer)
      if (askedAt > lateBefore) least = Math.min(least, version)
    }
    return least
  }

  private advance(): void {
    const { bus: { peers }, now } = this.parts
    const confirmed = this.confirmedByAll()
    this.release(this.batches.findLastIndex(({ version }) => version <= confirmed) + 1)
    for (const peer of peers.keys()) if (this.needsQuestion(peer)) this.pacer.request(peer, peers.size, now())
  }

  private release(count: number): void {
    for (const { callers, timer } of this.batches.splice(0, count)) {
      clearTimeout(timer)
      for (const caller of callers) caller()
    }
  }

  private needsQuestion(peer: string): boolean {
    const wanted = this.batches.findLast(({ version }) => version !== Infinity)
    if (wanted === undefined || !this.parts.bus.peers.has(peer)) return false
    const { askedAt, version } = this.confirmationOf(peer)
    return askedAt === Infinity && version < wanted.version
  }

  private ask(peer: string): void {
    if (!this.needsQuestion(peer)) return
    const { now, requests, routes } = this.parts
    const confirmation = this.confirmationOf(peer)
    confirmation.askedAt = now()
    const send = (asked: SetVersion) =>
      requests.send(routesKnown, peer, asked, (result) => {
        if ("response" in result && !result.response) return void send(asked)
        confirmation.askedAt = Infinity
        // After an error, the next caller asks again.
        if ("error" in result) return
        confirmation.version = asked.version
        this.advance()
      })
    send(routes.ownVersion)
  }

  private confirmationOf(peer: string): Confirmation {
    return getOrInsert(this.confirmations, peer, () => ({ version: -1, askedAt: Infinity }))
  }
}
