// The short frames that lead a move: claims, orders, offers, barriers, confirmations and refusals. A read
// beyond the end throws a RangeError, which closes the link.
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
  /** The complete session, unless its client is connected. A leaving node has offered it. Not in protocol 1. */
  Idle: 3
} as const
export type Wanted = (typeof Wanted)[keyof typeof Wanted]

export const isClaimed = (wanted: Wanted): boolean => wanted === Wanted.State || wanted === Wanted.Idle

const body = new BodyWriter(4096)

export const wantedOf = (value: number): Wanted => {
  if (value > 3) throw new RangeError("an unknown kind of claim")
  return value as Wanted
}

const wantedField = Layout.transform(Layout.uint8, wantedOf, (wanted) => wanted)

export const Yield = Layout.struct({
  token: Layout.uint64,
  wanted: wantedField,
  to: Layout.text,
  clientId: Layout.text
})
/** `by` is the member that has given the order. It is not part of the frame. */
export type Yield = Layout.Type<typeof Yield> & { readonly by?: string }

/** AllAnnounced has the members that the sender sees. Offer, OfferRefused and OwnerChanged have client ids. */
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

/** Sends a barrier, a confirmation or a refusal to the peer of a move. Returns false if the frame was not sent. */
export type Signal = (kind: FrameKind, move: MoveName, node?: string, routes?: SetVersion) => boolean

export const writeSignal = ({ clientId, token }: MoveName, node = "", routes?: SetVersion) => {
  body.reset().uint64(token).text(clientId).text(node)
  return (routes === undefined ? body : body.uint64(routes.epoch).uint64(routes.version)).written()
}

export const noRoutes: SetVersion = { epoch: 0, version: 0 }

export const readSignal = (bytes: Buffer) => {
  const reader = new BodyReader(bytes)
  const signal = { token: reader.uint64(), clientId: reader.text(), node: reader.text() }
  return { ...signal, routes: reader.left < 16 ? noRoutes : { epoch: reader.uint64(), version: reader.uint64() } }
}

// --- the directory of gossip/ ----------------------------------------------------------------------------------------

interface HeldSession {
  readonly clientId: string
  readonly token: number
}

export interface ClaimResponse {
  readonly request: number
  readonly clientId: string
  /** 0: a newer claim has replaced this one. */
  readonly token: number
  /** "": no node has the session. */
  readonly from: string
}

export const writeClaim = (claim: { readonly request: number; readonly clientId: string; readonly wanted: Wanted }) =>
  body.reset().uint32(claim.request).uint8(claim.wanted).text(claim.clientId).written()

export const readClaim = (bytes: Buffer) => {
  const reader = new BodyReader(bytes)
  return { request: reader.uint32(), wanted: wantedOf(reader.uint8()), clientId: reader.text() }
}

export const writeResponse = ({ clientId, from, request, token }: ClaimResponse) =>
  body.reset().uint32(request).uint64(token).text(from).text(clientId).written()

export const readResponse = (bytes: Buffer): ClaimResponse => {
  const reader = new BodyReader(bytes)
  return { request: reader.uint32(), token: reader.uint64(), from: reader.text(), clientId: reader.text() }
}

/** The body of Announce, Release and Settled: any number of client ids with their tokens. */
export const writeHeldSession = (clientId: string, token: number, to = body.reset()) =>
  to.uint64(token).text(clientId).written()

export const readHeldSessions = (bytes: Buffer): ReadonlyArray<HeldSession> => {
  const reader = new BodyReader(bytes)
  const holdings: Array<HeldSession> = []
  while (!reader.atEnd) holdings.push({ token: reader.uint64(), clientId: reader.text() })
  return holdings
}

/** Asked before a claim for one user: does the session belong to this user, or to no user? */
export interface Question {
  readonly request: number
  readonly clientId: string
  readonly claimant: string
  /** The mark of the user (session/move/WaitingConnects.ts). */
  readonly mark: string
  /**
   * True if the responsible member has passed the question on to the node that has the session. That node always
   * responds to it.
   */
  readonly passedOn: boolean
}

export const writeQuestion = ({ claimant, clientId, mark, passedOn, request }: Question) =>
  body.reset().uint32(request).uint8(passedOn ? 1 : 0).text(claimant).text(mark).text(clientId).written()

export const readQuestion = (bytes: Buffer): Question => {
  const reader = new BodyReader(bytes)
  return {
    request: reader.uint32(),
    passedOn: reader.uint8() === 1,
    claimant: reader.text(),
    mark: reader.text(),
    clientId: reader.text()
  }
}

export const writeQuestionResponse = (request: number, may: boolean) =>
  body.reset().uint32(request).uint8(may ? 1 : 0).written()

export const readQuestionResponse = (bytes: Buffer) => {
  const reader = new BodyReader(bytes)
  return { request: reader.uint32(), may: reader.uint8() === 1 }
}
