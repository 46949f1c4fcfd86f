// Moves the sessions of a node that leaves the cluster. Each session is offered to one of the other members, a limited
// number at a time. That member claims it as if the client had connected there. So clients that connect in the meantime
// are served as usual. Plain code in the cluster's turns. Invariant: a session that no member takes stays here on disk
// and is counted.
import { invariant } from "../../std/invariant.ts"
import { FrameKind } from "../Bus.ts"
import type { ClusterContext } from "./ClusterContext.ts"
import { Names } from "./orderFrames.ts"
import { rendezvous } from "./rendezvous.ts"

/** How many sessions are offered at the same time. */
const atATime = 128
/** How often a session is offered. Each time the present members are considered. */
const attempts = 3

export interface HandOverOptions extends ClusterContext {
  readonly clientIds: Iterable<string>
  /** The members that stay and have a link. Called again for each session. */
  readonly takers: () => ReadonlyArray<string>
  /** Returns true if the session is still here or on its way. */
  readonly isHere: (clientId: string) => boolean
  readonly done: (result: { readonly moved: number; readonly stayed: number }) => void
}

interface Offered {
  readonly attempt: number
  /** At this time the session is offered to another member. */
  readonly deadline: number
}

export class HandOver {
  private moved = 0
  private stayed = 0
  private readonly options: HandOverOptions
  private readonly left: Iterator<string>
  private readonly offered = new Map<string, Offered>()
  private over = false

  constructor(options: HandOverOptions) {
    this.options = options
    this.left = [...options.clientIds][Symbol.iterator]()
  }

  /** Checks a session again after it has ended here, was refused, or has stayed. */
  look(clientId: string): void {
    const offered = this.offered.get(clientId)
    if (offered === undefined) return
    this.offered.delete(clientId)
    if (this.options.isHere(clientId)) this.offer(clientId, offered.attempt + 1)
    else this.moved++
    this.fill()
  }

  tick(now: number): void {
    for (const [clientId, { deadline }] of this.offered) if (now >= deadline) this.look(clientId)
  }

  fill(): void {
    while (this.offered.size < atATime) {
      const { done, value } = this.left.next()
      if (done === true) break
      if (this.options.isHere(value)) this.offer(value, 1)
    }
    if (this.offered.size > 0 || this.over) return
    this.over = true
    this.options.done({ moved: this.moved, stayed: this.stayed })
  }

  private offer(clientId: string, attempt: number): void {
    invariant(!this.offered.has(clientId), "a session is offered to one member at a time")
    const { bus, moveMillis, now, takers } = this.options
    const there = takers()
    for (let at = attempt; there.length > 0 && at <= attempts; at++) {
      if (!bus.send(rendezvous(there, `${clientId} ${at}`), FrameKind.Offer, Names.write([clientId]))) continue
      this.offered.set(clientId, { attempt: at, deadline: now() + moveMillis })
      return
    }
    this.stayed++
  }
}
