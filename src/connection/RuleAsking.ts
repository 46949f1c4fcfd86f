// Asks the access rules for one connection. Some answers have to be fetched, for example from an HTTP service. This
// class has the Permissions and the packet that waits for them. Owned by the connection. Invariants: only one packet
// waits, and the connection reads nothing while it waits, so packets stay in order. The packet is handled in a turn of
// the connection, and never after the connection has ended.
import type { Permissions } from "../access/rules/Permissions.ts"
import type { Subject } from "../access/rules/Rule.ts"
import type { SessionServices } from "../session/SessionServices.ts"
import { permissionsOf } from "./subscribe/permitted.ts"

interface Asker {
  readonly services: Pick<SessionServices, "counters" | "log" | "rules" | "settings">
  readonly subject: Subject
  wake(): void
}

export class RuleAsking {
  readonly permissions: Permissions
  private readonly asker: Asker
  private next: (() => void) | null = null
  private stop: (() => void) | null = null
  private answered = false

  constructor(asker: Asker) {
    this.asker = asker
    this.permissions = permissionsOf(asker)
  }

  /**
   * Calls `next` in a later turn of the connection, when the answers are there. `next` asks the rules again, and may
   * wait again. If there is nothing to fetch, the next turn calls it. `fetch` is for answers that do not come from the
   * rules.
   */
  wait(next: () => void, fetch = (done: () => void): () => void => this.permissions.fetch(done)): void {
    this.next = next
    this.answered = false
    if (this.permissions.wanting) this.asker.services.counters.rule_answers_awaited_total++
    this.stop = fetch(() => {
      this.answered = true
      this.asker.wake()
    })
  }

  /** The connection calls it in each of its turns. */
  goOn(): void {
    const { answered, next } = this
    if (next === null || !answered) return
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
