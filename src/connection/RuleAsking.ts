// Asks the access rules for one connection. Some results have to be fetched, for example from an HTTP service. This
// class has the Permissions and the packet that waits for them. A Connection or a SessionClient owns it.
// Invariants: only one packet waits, and the connection reads nothing while it waits, so packets stay in order. The
// packet is handled in a turn of the connection, and never after the connection has ended.
import type { Permissions } from "../access/rules/Permissions.ts"
import type { Subject } from "../access/rules/Rule.ts"
import type { SessionServices } from "../session/SessionServices.ts"
import { permissionsOf } from "./subscribe/permitted.ts"

interface Asker {
  readonly services: Pick<SessionServices, "counters" | "log" | "rules" | "settings">
  readonly subject: Subject
  wake(): void
}

/**
 * Waits for a result that does not come from the access rules, and calls `done` later. Returns a function that cancels
 * the wait, or undefined if no such result is missing.
 */
export type OtherResult = (done: () => void) => (() => void) | undefined

export class RuleAsking {
  readonly permissions: Permissions
  private readonly asker: Asker
  private next: (() => void) | null = null
  private stop: (() => void) | null = null
  private responded = false

  constructor(asker: Asker) {
    this.asker = asker
    this.permissions = permissionsOf(asker)
  }

  /**
   * Calls `next` in a later turn of the connection, when the results are there. `next` asks the rules again, and may
   * wait again. If there is nothing to fetch, the next turn calls it.
   */
  wait(next: () => void, other?: OtherResult): void {
    this.next = next
    this.responded = false
    const done = (): void => {
      this.responded = true
      this.asker.wake()
    }
    this.stop = other?.(done) ?? this.fetch(done)
  }

  private fetch(done: () => void): () => void {
    if (this.permissions.wanting) this.asker.services.counters.rule_answers_awaited_total++
    return this.permissions.fetch(done)
  }

  /** The connection calls it in each of its turns. */
  goOn(): void {
    const { responded, next } = this
    if (next === null || !responded) return
    this.next = null
    this.stop = null
    next()
    if (this.next === null) this.permissions.settle()
  }

  close(): void {
    this.next = null
    this.stop?.()
    this.stop = null
  }
}
