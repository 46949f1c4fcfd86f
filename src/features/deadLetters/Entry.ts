// An entry is one line in the list of dead letters: those of one receiver, user, reason and day on one node. It consists
// of parts. Each part is a queue in the store (session/giveUp.ts), and its letters are its deliveries.
import { createHash } from "node:crypto"
import { sumOf } from "../../base/std/collections.ts"
import type { Addressee } from "../../broker/session/giveUp.ts"
import { storedSizeOf } from "../../broker/session/outgoing/queueCapacity.ts"
import { tenantOfSession } from "../../config/sessionIds.ts"
import type { TenantKey } from "../../config/tenantNames.ts"
import { parseOwner, tenantOfOwner } from "../../metrics/ledger/Owner.ts"
import type { DeliveryRow } from "../../store/Engine.ts"

export interface Part {
  readonly entry: Entry
  /** The number of its row in the store. */
  readonly number: number
  /** When its first letter was given up, by the broker's clock. */
  readonly at: number
  /** The same for its last letter. The store does not have this time, so after a restart it is that of the first. */
  lastAt: number
  /** True if another node may have delivered the same messages. */
  readonly isDoubtful: boolean
  /** An ended queue is not read, so these two may count rows that turn out to be no letters. */
  storedMessages: number
  storedBytes: number
  lastSequence: number
  isRemoved: boolean
}

/** The place of a letter in its entry: the time and the number of its part, and its sequence there. */
export type Place = readonly [at: number, number: number, sequence: number]

export const start: Place = [0, 0, 0]

export const comparePlaces = (one: Place, other: Place): number =>
  one[0] - other[0] || one[1] - other[1] || one[2] - other[2]

export const endOf = ({ at, lastSequence, number }: Part): Place => [at, number, lastSequence]

const dayMillis = 86_400_000

export const keyOf = (addressee: Addressee, reason: string, at: number): string => {
  const { isGroup = false, owner = "", receiver, userEpoch = 0, userName = null } = addressee
  // The address of an anonymous client may change with each connection.
  const payer = owner.startsWith("address ") ? "address" : owner
  return JSON.stringify([receiver, isGroup, userName, userEpoch, payer, reason, Math.floor(at / dayMillis)])
}

/** The same letters have the same id after a restart, and another one on another node. */
export const idOf = (node: string, key: string): string =>
  `d-${createHash("sha256").update(`${node} ${key}`).digest().readUIntBE(0, 6).toString(36).padStart(10, "0")}`

/** The id of a letter within its entry. */
export const letterId = ({ sequence, session }: Pick<DeliveryRow, "sequence" | "session">): string =>
  `${session.toString(36)}-${sequence.toString(36)}`

export class Entry {
  readonly id: string
  readonly key: string
  readonly addressee: Addressee
  readonly reason: string
  /** In the order of their places. */
  parts: Array<Part> = []
  /** The part that takes single letters. A restored one takes none, because its sequences could repeat. */
  open: Part | undefined = undefined
  /** True while a request or a hand-over changes it. */
  isBusy = false

  constructor(id: string, key: string, addressee: Addressee, reason: string) {
    this.id = id
    this.key = key
    this.addressee = addressee
    this.reason = reason
  }

  get tenant(): TenantKey | undefined {
    const { isGroup, owner, receiver } = this.addressee
    return isGroup === true ? tenantOfOwner(parseOwner(owner)) : tenantOfSession(receiver)
  }

  /** The client has asked for the end of its session. So these letters give way first, and raise no alert. */
  get isUnwanted(): boolean {
    return this.reason === "clean_start"
  }

  get messages(): number {
    return sumOf(this.parts, ({ storedMessages }) => storedMessages)
  }

  get bytes(): number {
    return sumOf(this.parts, storedSizeOf)
  }

  get since(): number {
    return this.parts[0]?.at ?? 0
  }

  /** The place of its last letter. */
  get end(): Place {
    const last = this.parts.at(-1)
    return last === undefined ? start : endOf(last)
  }
}
