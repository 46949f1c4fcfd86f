// The circuit breaker of one hook. It counts the failures in a row, and switches the hook off for a while if it fails
// for everybody. Only failures for several senders switch a hook off, so nobody can do it with input of their own.
import { Effect } from "effect"
import type { Origin } from "../mqtt/Message.ts"
import { networkKey } from "../platform/addresses.ts"
import { backoffMillis } from "../std/backoff.ts"

/** The exponential back-off until a plugin is tried again. */
export const pluginBackoffMillis = (retries: number): number => backoffMillis(1_000, 60_000, retries)

/**
 * Names the party behind a call of a hook by attributes that it cannot choose: its checked user name, or else its
 * network. Undefined for bridges, message rules and the broker, which pass on the input of others.
 */
export const senderOf = (origin: Origin): string | undefined => {
  if (typeof origin === "string" || origin.address === undefined) return undefined
  const { address, by = "anonymous", userName } = origin
  return userName === undefined || by === "anonymous" ? `address ${networkKey(address)}` : `user ${userName}`
}

export interface HookEvents {
  /** The listener has to run `pause`, which switches the hook on again. */
  readonly switchedOff: (reason: string, millis: number, pause: Effect.Effect<void>) => void
  readonly switchedOn: () => void
}

export class HookFailures {
  isOff = false
  private readonly maxFailures: number
  private readonly events: HookEvents
  private readonly senders = new Set<string>()
  private inARow = 0
  private lastReason = ""
  private retries = 0

  constructor(maxFailures: number, events: HookEvents) {
    this.maxFailures = maxFailures
    this.events = events
  }

  /** Undefined unless the hook has failed `maxFailures` times since its last result. */
  get failure(): string | undefined {
    return this.inARow < this.maxFailures
      ? undefined
      : `${this.inARow} failures in a row, the last one: ${this.lastReason}`
  }

  responded(): void {
    if (this.inARow === 0 || this.isOff) return
    this.inARow = this.retries = 0
    this.senders.clear()
  }

  /** `sender` is the result of `senderOf`. */
  failed(sender: string | undefined, reason: string): void {
    if (this.isOff) return
    this.inARow++
    this.lastReason = reason
    if (sender !== undefined) this.senders.add(sender)
    if (this.senders.size >= Math.max(2, this.maxFailures)) this.switchOff()
  }

  private switchOff(): void {
    const millis = pluginBackoffMillis(this.retries++)
    this.isOff = true
    this.senders.clear()
    const switchOn = Effect.sync(() => {
      this.isOff = false
      this.events.switchedOn()
    })
    this.events.switchedOff(this.failure ?? "", millis, Effect.delay(switchOn, millis))
  }
}
