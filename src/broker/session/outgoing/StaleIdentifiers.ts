// Frees the packet identifiers that a client may still hold from QoS 2 exchanges that the store has lost (store/Rewind.ts).
// The client would discard a new message with such an identifier as a duplicate [MQTT5-4.3.3-10]. So the session sends
// PUBREL for a block of identifiers before it uses them, until it has passed all. Plain code in the session's turn.
// Invariant: no PUBREL is sent for an open QoS 2 exchange.
import type { Timed, Timer } from "../../../base/otp/TimerWheel.ts"
import type { SessionRow } from "../../../store/Engine.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import type { DurableState } from "../DurableState.ts"
import type { SessionServices } from "../SessionServices.ts"
import { ExchangeState, type InflightWindow } from "./InflightWindow.ts"

const blockSize = 64
const lastIdentifier = 65_535
/** Some old clients ignore a PUBREL for an unknown identifier. Their messages wait this long on each connection, in ms. */
const patienceMillis = 20_000

interface Block {
  readonly connection: ClientConnection
  readonly first: number
  readonly last: number
  /** The identifiers whose PUBCOMP has not arrived. */
  readonly awaited: Set<number>
  readonly deadline: number
}

export interface Releasing {
  readonly connection: ClientConnection | null
  readonly inflight: InflightWindow
  readonly services: Pick<SessionServices, "scheduler" | "wheel">
  wake(): void
}

/** Few sessions ever have one, so it takes no field in the others. */
const ofSessions = new WeakMap<DurableState, StaleIdentifiers>()

export const staleIdentifiersOf = (durable: DurableState | null): StaleIdentifiers | undefined =>
  durable === null ? undefined : ofSessions.get(durable)

type StaleColumn = Pick<SessionRow, "staleFrom">

/** The row is saved when the client comes or goes. After a crash, some identifiers are freed again. */
export const staleColumn = (durable: DurableState | null): StaleColumn => {
  const staleFrom = staleIdentifiersOf(durable)?.from ?? Infinity
  return staleFrom > lastIdentifier ? {} : { staleFrom }
}

export const restoreStale = (durable: DurableState | null, { staleFrom }: StaleColumn): void => {
  if (durable !== null && staleFrom !== undefined) ofSessions.set(durable, new StaleIdentifiers(staleFrom))
}

export class StaleIdentifiers {
  /** The client holds no lower identifier that the session does not know. */
  from: number
  private block: Block | undefined
  private timer: Timer<Timed> | undefined

  constructor(from: number) {
    this.from = from
  }

  /** True if the next identifier is safe for QoS 2. Otherwise this frees it, and the caller has to wait. */
  allowsNext(owner: Releasing, connection: ClientConnection, sendPubrel: (identifier: number) => void): boolean {
    const { inflight, services: { scheduler, wheel } } = owner
    const { block, from } = this
    if (block?.connection === connection && block.awaited.size > 0) return scheduler.now >= block.deadline
    // Messages with QoS 1 may have advanced far, and all identifiers on the way would have to be freed.
    inflight.returnTo(from)
    const next = inflight.next
    if (next < from || (block !== undefined && block.awaited.size === 0 && block.first <= next && next <= block.last)) {
      return true
    }
    // The block stays in the range, because stored exchanges that are not read yet have identifiers outside of it.
    const [first, last] = [from < inflight.first ? next : from, Math.min(next + blockSize - 1, inflight.last)]
    const awaited = new Set<number>()
    for (let one = first; one <= last; one++) if (inflight.get(one)?.qos !== 2) awaited.add(one)
    if (this.timer !== undefined) wheel.cancel(this.timer)
    const deadline = scheduler.now + patienceMillis
    this.block = { connection, first, last, awaited, deadline }
    this.timer = wheel.schedule(deadline, { onTimer: () => owner.wake() })
    awaited.forEach((one) => sendPubrel(one))
    return false
  }

  /** Returns true if the PUBCOMP is the response to a PUBREL of this part. */
  takesPubcomp({ connection, inflight }: Releasing, identifier: number): boolean {
    const { block } = this
    if (inflight.get(identifier)?.state === ExchangeState.AwaitingPubcomp) return false
    if (block?.connection !== connection || !block.awaited.delete(identifier)) return false
    if (block.awaited.size === 0 && block.first === this.from) {
      this.from = block.last + 1
      this.block = undefined
    }
    return true
  }
}
