// Makes sure that a durable session exists and has its subscriptions, although nobody takes its messages yet. So the
// session keeps messages as soon as the broker starts. The opener ends once the session is ready.
import { outletFor } from "../connection/ConnectionServices.ts"
import type { Supervisor } from "../otp/Supervisor.ts"
import { type ConsumerParts, nowhere, type RefusedFilter, SessionClient } from "./SessionClient.ts"

export interface Opened {
  readonly refused: ReadonlyArray<RefusedFilter>
  /** Set if the session could not be opened. */
  readonly failure?: string
}

class SessionOpener extends SessionClient {
  readonly remoteAddress = "the broker itself"
  private readonly done: (opened: Opened) => void

  constructor(parts: ConsumerParts, done: (opened: Opened) => void) {
    super(`opening ${parts.clientId}`, outletFor(nowhere, parts.services), parts)
    this.done = done
    this.openSession()
  }

  protected receive(): void {
    this.takeEvents()
  }

  protected ready(refused: ReadonlyArray<RefusedFilter>): void {
    this.finish({ refused })
  }

  protected lost(failure: string): void {
    this.finish({ refused: [], failure })
  }

  private finish(opened: Opened): void {
    this.detach()
    this.stop()
    this.done(opened)
  }
}

let openers = 0

/** Opens a session and detaches from it at once. */
export const openSession = (parts: ConsumerParts, supervisor: Supervisor, done: (opened: Opened) => void): void => {
  const id = `opening ${parts.clientId} ${++openers}`
  supervisor.startChild({ id, kind: "worker", restart: "temporary", start: new SessionOpener(parts, done) })
}
