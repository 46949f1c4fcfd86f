// The histograms of a node: they show whether it is slow, and where.
import { Histogram } from "./Histogram.ts"
import { PublishTimes } from "./PublishTimes.ts"

export class Times {
  readonly publish = new PublishTimes()
  /** From the moment at which the store gets a batch until the batch is on disk. Failed attempts count too. */
  readonly storeCommit = new Histogram()
  /** How late the clock of the broker ticks, ten times a second. All clients wait that long. */
  readonly eventLoopDelay = new Histogram()
  /** The results of each authenticator, by its type in the settings. */
  readonly authenticators = new Map<string, Histogram>()

  authenticator(name: string): Histogram {
    let found = this.authenticators.get(name)
    if (found === undefined) this.authenticators.set(name, found = new Histogram())
    return found
  }
}
