// Counts the failures in a row of one hook, and switches the hook off for a while if it fails for everybody.
// Invariant: only failures for several senders switch a hook off, so nobody can do it with input of their own.
import { pauseMillis } from "./pauseMillis.ts"

export interface HookEvents {
  readonly switchedOff: (reason: string, millis: number) => void
  readonly switchedOn: () => void
}

export class HookFailures {
  isOff = false
  private readonly maxFailures: number
  private readonly events: HookEvents
  private readonly senders = new Set<string>()
  private inARow = 0
  private lastReason = ""
  private pauses = 0
  private timer: ReturnType<typeof setTimeout> | undefined

  constructor(maxFailures: number, events: HookEvents) {
    this.maxFailures = maxFailures
    this.events = events
  }

  /** Undefined unless the hook has failed `maxFailures` times since its last answer. */
  get trouble(): string | undefined {
    return this.inARow < this.maxFailures
      ? undefined
      : `${this.inARow} failures in a row, the last one: ${this.lastReason}`
  }

  answered(): void {
    if (this.inARow === 0 || this.isOff) return
    this.inARow = this.pauses = 0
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

  end(): void {
    clearTimeout(this.timer)
  }

  private switchOff(): void {
    const millis = pauseMillis(this.pauses++)
    this.isOff = true
    this.senders.clear()
    this.timer = setTimeout(() => {
      this.isOff = false
      this.events.switchedOn()
    }, millis)
    this.events.switchedOff(this.trouble ?? "", millis)
  }
}
