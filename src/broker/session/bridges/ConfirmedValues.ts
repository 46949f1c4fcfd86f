// Says up to which time the remote broker of one connection has read the retained messages. After a broken link, the
// session repeats only later values (life/lastValues.ts), because a repeated value may overwrite a newer one. Plain
// state of one BridgeSession, which is stored in the BridgeRegister, so it holds after a restart and on another node.
// Invariant: `since` is never later than a retained message that the remote broker has not read. The stored time may be
// earlier than that, which costs only duplicates.
import { fnv1a } from "../../../base/std/hash.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { BridgeRegister } from "./BridgeRegister.ts"

/** While retained messages change all the time, the store gets the progress only at this interval, in ms. */
const saveMillis = 60_000

interface ConfirmingSession {
  readonly clientId: string
  confirm(before: number): void
  saveSoon(): void
}

export class ConfirmedValues {
  private readonly session: ConfirmingSession
  private readonly register: BridgeRegister
  /** The remote broker has read the retained messages from before this time. Undefined: the register knows it. */
  private confirmedAt: number | undefined
  /** The time of the oldest retained message that the session has taken since `checkpoint`. */
  private earliest = Infinity
  private savedAt = -Infinity
  private isUnsaved = false

  constructor(session: ConfirmingSession, register: BridgeRegister) {
    this.session = session
    this.register = register
  }

  /** Retained messages from this time on are not confirmed. */
  get since(): number {
    return Math.min(this.earliest, this.confirmedAt ?? this.register.syncOf(this.session.clientId).since ?? Infinity)
  }

  /** True if the session has taken a retained message that is not confirmed. */
  get hasChanged(): boolean {
    return this.earliest !== Infinity
  }

  /** True if the remote broker has lost its session, and so may have lost any retained message. */
  get isSessionLost(): boolean {
    return this.register.hasPendingRetained(this.session.clientId)
  }

  /** True if the remote broker has confirmed no value at all, so that none of its own values can be a reaction to one. */
  get isNewRemote(): boolean {
    return this.since === 0
  }

  take({ receivedAt }: Message): void {
    this.earliest = Math.min(this.earliest, receivedAt)
  }

  /** A connection begins. Returns true if it leads to another broker: another address, which has no session. */
  begin(address: string, isSessionLost: boolean, now: number): boolean {
    const { register, session: { clientId } } = this
    const remote = fnv1a(address)
    const hasMoved = register.syncOf(clientId).remote !== remote
    this.confirmedAt = hasMoved && isSessionLost ? 0 : Math.min(this.since, now)
    if (hasMoved) register.setSync(clientId, this.confirmedAt, remote)
    if (isSessionLost) register.setPendingRetained(clientId, true)
    return hasMoved && isSessionLost
  }

  /** Call this when the session has sent all that is owed. Call the result when the remote broker has read it. */
  checkpoint(now: number): () => void {
    const { register, session } = this
    this.isUnsaved ||= this.hasChanged || this.savedAt === -Infinity
    this.confirmedAt = this.since
    this.earliest = Infinity
    return () => {
      const { isNewRemote } = this
      this.confirmedAt = now + 1
      session.confirm(this.hasChanged ? now : now + 1)
      if (this.isSessionLost) register.setPendingRetained(session.clientId, false)
      this.isUnsaved ||= isNewRemote
      // The clock may have been set back since the last time.
      if (isNewRemote || Math.abs(now - this.savedAt) >= saveMillis) this.save(now)
    }
  }

  save(now: number): void {
    const { register, session, since } = this
    const { remote, since: saved = 0 } = register.syncOf(session.clientId)
    if (remote === undefined || (!this.isUnsaved && since >= saved)) return
    this.isUnsaved = since < now
    this.savedAt = now
    register.setSync(session.clientId, since, remote)
    session.saveSoon()
  }
}
