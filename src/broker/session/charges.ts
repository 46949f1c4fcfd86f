// Charges a session, its connection, its subscriptions and its stored messages to the ledger. These are plain
// functions, so that an idle session needs no further object. An Outgoing charges its messages itself.
// Invariant: a session has released all of it from its former owner before it gets a new one.
import type { Owner } from "../../metrics/ledger/Owner.ts"
import type { SessionServices } from "./SessionServices.ts"
import type { SessionUsage } from "./SessionTallies.ts"

/** Only sessions in the registry are charged. A connection counts as soon as the registry has accepted its CONNECT. */
export type Charged = "nothing" | "session" | "connection"

export interface ChargedSession {
  owner: Owner
  charged: Charged
  /** The number of stored messages that no Outgoing has taken over. */
  stored: number
  readonly services: Pick<SessionServices, "ledger" | "tallies">
  readonly isOfClient: boolean
  readonly isFinished: boolean
  readonly subscriptions: { readonly cost: number } | null
  readonly durable: { readonly storedBytes: number } | null
  readonly details: { readonly outgoing: { settle(): void } | null }
  chargeReaders(): void
}

export const usageOf = ({ charged, isOfClient, owner, subscriptions }: ChargedSession): SessionUsage => {
  const sessions = charged !== "nothing" && isOfClient ? 1 : 0
  const cost = charged === "nothing" ? 0 : subscriptions?.cost ?? 0
  return { owner, connections: charged === "connection" ? sessions : 0, sessions, subscriptions: cost }
}

export const charge = (session: ChargedSession, charged: Charged): void => {
  const { charged: before, isFinished, isOfClient, owner, services: { tallies } } = session
  if (charged === before || isFinished) return
  if (charged === "nothing") tallies.add(usageOf(session), -1)
  session.charged = charged
  if (before === "nothing") tallies.add(usageOf(session), 1)
  else if (charged !== "nothing" && isOfClient) tallies.addConnection(owner, charged === "session" ? -1 : 1)
}

export const chargeConnection = (session: ChargedSession, isThere: boolean): void => {
  if (session.charged !== "nothing") charge(session, isThere ? "connection" : "session")
}

const chargeStored = ({ durable, owner, services, stored }: ChargedSession, sign: 1 | -1): void => {
  if (stored > 0) services.ledger.held.queued_bytes.add(owner, sign * (durable?.storedBytes ?? 0))
}

export const setStored = (session: ChargedSession, count: number): void => {
  chargeStored(session, -1)
  session.stored = count
  chargeStored(session, 1)
}

export const changeOwner = (session: ChargedSession, owner: Owner): void => {
  if (owner === session.owner) return
  const { charged } = session
  charge(session, "nothing")
  chargeStored(session, -1)
  session.owner = owner
  charge(session, charged)
  chargeStored(session, 1)
  session.chargeReaders()
  session.details.outgoing?.settle()
}
