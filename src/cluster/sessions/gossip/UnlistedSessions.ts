// Finds sessions of this node that the directory does not know, for example after a defect. It searches at intervals,
// in slices. If a session stays unknown, this node holds its client id again. If the client also has a session on
// another node, the two are then merged. Plain code in the cluster's turns. Invariant: sessions that are moving or
// about to move are not touched.
import { forNext } from "../../../std/collections.ts"

/** How many client ids are checked in one tick. A million take less than a minute. */
const lookedAtPerTick = 2_000
/** After each search the node rests for this long for each session, in ms. So an idle node needs little CPU time. */
const restPerSession = 10
const longestRestMillis = 60_000
/** How long a session has to be unknown, in ms. This is longer than any turn of the registry. */
const unlistedMillis = 2_000

export interface UnlistedSessionsOptions {
  readonly clientIds: () => Iterable<string>
  /** Returns true if this node holds the client id, or if its session is moving. */
  readonly isKnown: (clientId: string) => boolean
  readonly hold: (clientId: string) => void
}

export class UnlistedSessions {
  private readonly options: UnlistedSessionsOptions
  private left: Iterator<string> | null = null
  private looked = 0
  private restsUntil = 0
  /** The time at which each client id was found unknown, in ms. */
  private readonly since = new Map<string, number>()

  constructor(options: UnlistedSessionsOptions) {
    this.options = options
  }

  tick(now: number): void {
    const { clientIds, hold, isKnown } = this.options
    for (const [clientId, at] of this.since) {
      if (isKnown(clientId)) this.since.delete(clientId)
      else if (now - at >= unlistedMillis) {
        this.since.delete(clientId)
        hold(clientId)
      }
    }
    if (now < this.restsUntil) return
    this.left = forNext(this.left ?? clientIds()[Symbol.iterator](), lookedAtPerTick, (clientId) => {
      this.looked++
      if (!isKnown(clientId) && !this.since.has(clientId)) this.since.set(clientId, now)
    })
    if (this.left !== null) return
    this.restsUntil = now + Math.min(longestRestMillis, this.looked * restPerSession)
    this.looked = 0
  }
}
