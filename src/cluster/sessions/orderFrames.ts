// The short frames that lead a move: orders, offers, barriers, confirmations and refusals. A read
// beyond the end throws a RangeError, which closes the link.
import type { Claimed, Objection } from "../../broker/session/move/RemoteSessions.ts"
import type { FrameKind } from "../Bus.ts"
import { BodyReader, BodyWriter } from "../frameBody.ts"
import * as Layout from "../Layout.ts"
import type { SetVersion } from "../routes/routeRows.ts"
import type { MoveName } from "./step.ts"

/** The part of the session that the claimant needs from the former holder. */
export const Wanted = {
  /** The complete session, because the client resumes it. */
  State: 0,
  /** Nothing. The former holder only ends the session, because the client has asked for a clean start. */
  End: 1,
  /** Only the messages of the session. Both nodes have a session, and the owner keeps its own. */
  Merge: 2,
  /** The complete session, unless its client is connected. A leaving node has offered it. */
  Idle: 3
} as const
export type Wanted = (typeof Wanted)[keyof typeof Wanted]

export const isClaimed = (wanted: Wanted): boolean => wanted === Wanted.State || wanted === Wanted.Idle

const body = new BodyWriter(4096)

const wantedOf = (value: number): Wanted => {
  if (value > 3) throw new RangeError("an unknown kind of claim")
  return value as Wanted
}

const wantedField = Layout.transform(Layout.uint8, wantedOf, (wanted) => wanted)

/** An order to send the session to the node `to`. */
export interface Yield extends Omit<OwnerOrder, "mark"> {
  readonly to: string
}

/** Offer, OfferRefused and OwnerChanged have client ids. */
export const Names = Layout.texts

/** The body of OwnerOrder, and of OwnerRefused, which sends it back. */
export const OwnerOrder = Layout.struct({
  token: Layout.uint64,
  wanted: wantedField,
  clientId: Layout.text,
  /** The user who must own the session (session/move/WaitingConnects.ts). Null: any user. */
  mark: Layout.transform(Layout.texts, ([mark]) => mark ?? null, (mark) => mark === null ? [] : [mark])
})
export type OwnerOrder = Layout.Type<typeof OwnerOrder>

/** In OwnerRefused, the holder takes the place of the mark. No mark begins like this. */
const beforeHolder = "="

export const refusalOf = (order: OwnerOrder, { holder }: Objection): OwnerOrder =>
  holder === undefined ? order : { ...order, mark: beforeHolder + holder }

/** Reads the mark of an OwnerRefused. Null means that the peer has a later connection. */
export const claimedAfter = (mark: string | null): Claimed =>
  mark === null
    ? { _tag: "Superseded" }
    : { _tag: "Refused", holder: mark.startsWith(beforeHolder) ? mark.slice(beforeHolder.length) : undefined }

/** Sends a barrier, a confirmation or a refusal to the peer of a move. Returns false if the frame was not sent. */
export type Signal = (kind: FrameKind, move: MoveName, node?: string, routes?: SetVersion) => boolean

export const writeSignal = ({ clientId, token }: MoveName, node = "", routes?: SetVersion) => {
  body.reset().uint64(token).text(clientId).text(node)
  return (routes === undefined ? body : body.uint64(routes.epoch).uint64(routes.version)).written()
}

/** SessionRoom. `through` is the sequence up to which the receiver needs no page. */
export const writeRoom = ({ clientId, token }: MoveName, through: number) =>
  body.reset().uint64(token).text(clientId).text("").uint64(through).written()

export const readRoom = (bytes: Buffer) => {
  const reader = new BodyReader(bytes)
  const [token, clientId] = [reader.uint64(), reader.text(), reader.text()]
  return { token, clientId, through: reader.uint64() }
}

export const noRoutes: SetVersion = { epoch: 0, version: 0 }

export const readSignal = (bytes: Buffer) => {
  const reader = new BodyReader(bytes)
  const signal = { token: reader.uint64(), clientId: reader.text(), node: reader.text() }
  return { ...signal, routes: reader.left < 16 ? noRoutes : { epoch: reader.uint64(), version: reader.uint64() } }
}
