// Waits until the linked nodes know this node's subscriptions. Then they forward the reply to a message that is published
// next. All callers that come during one round of questions share the next round.
import { setTimeout as sleep } from "node:timers/promises"
import type { Bus } from "../Bus.ts"
import type { PeerRequests } from "../requests/PeerRequests.ts"
import { requestKind } from "../requests/RequestKind.ts"
import type { RouteExchange } from "./RouteExchange.ts"
import type { SetVersion } from "./routeRows.ts"

/** A frozen node must not hold up the messages for all others. */
const routesKnown = requestKind<SetVersion, true>("routes known", { limitMillis: 500 })
const pollMillis = 10

interface BarrierParts {
  readonly bus: Pick<Bus, "peers">
  readonly routes: RouteExchange
  readonly requests: PeerRequests
  /** Runs the task in the cluster's turn. Returns false if the cluster does not run. */
  readonly post: (task: () => void) => boolean
}

export class RouteBarrier {
  private readonly parts: BarrierParts
  private last = Promise.resolve()
  private next: Promise<void> | undefined

  constructor(parts: BarrierParts) {
    const { requests, routes } = this.parts = parts
    requests.serve(routesKnown, async (version, { peer, signal }) => {
      const end = performance.now() + routesKnown.limitMillis
      while (!routes.hasReached(peer, version) && !signal.aborted && performance.now() < end) await sleep(pollMillis)
      return true as const
    })
  }

  /** It gives up on a node that is late. */
  pass(): Promise<void> {
    return this.next ??= this.last = this.last.then(() => {
      this.next = undefined
      return this.round()
    })
  }

  private round(): Promise<void> {
    const { bus, post, requests, routes } = this.parts
    return new Promise((resolve) => {
      const isPosted = post(() => {
        routes.flush()
        const asked = Array.from(bus.peers.keys(), (peer) => requests.ask(routesKnown, peer, routes.ownVersion))
        void Promise.all(asked).then(() => resolve())
      })
      if (!isPosted) resolve()
    })
  }
}
