// The short frames that lead a move: orders, offers, barriers, confirmations and refusals. Plain functions. A read
// beyond the end throws a RangeError, which closes the link.
import { BodyReader } from "../BodyReader.ts"
import { BodyWriter } from "../BodyWriter.ts"
import type { FrameKind } from "../Bus.ts"
import type { SetVersion } from "../routes/routeFrames.ts"
import type { MoveName } from "./step.ts"

/** The part of the session that the claimant needs from the former holder. */
export const Wanted = {
  /** The complete session, because the client resumes it. */
  State: 0,
  /** Nothing. The former holder only ends the session, because the client has asked for a clean start. */
  End: 1,
  /**
   * Only the messages of the session. Both nodes have a session, and the owner keeps its own.
   */
  Merge: 2,
  /** The complete session, unless its client is connected. A leaving node has offered it. Not in protocol 1. */
  Idle: 3
} as const
export type Wanted = (typeof Wanted)[keyof typeof Wanted]

export interface Yield {
  readonly clientId: string
  readonly token: number
  readonly to: string
  readonly wanted: Wanted
  /** The member that has given the order. It is not part of the frame. */
  readonly by?: string
}

const body = new BodyWriter(4096)

export const wantedOf = (value: number): Wanted => {
  if (value > 3) throw new RangeError("an unknown kind of claim")
  return value as Wanted
}

export const writeYield = ({ clientId, to, token, wanted }: Yield) =>
  body.reset().uint64(token).uint8(wanted).text(to).text(clientId).written()

export const readYield = (bytes: Buffer): Yield => {
  const reader = new BodyReader(bytes)
  return { token: reader.uint64(), wanted: wantedOf(reader.uint8()), to: reader.text(), clientId: reader.text() }
}

/** AllAnnounced has the members that the sender sees. Offer and OfferRefused have client ids. */
export const writeNames = (names: ReadonlyArray<string>) => body.reset().texts(names).written()

export const readNames = (bytes: Buffer) => new BodyReader(bytes).texts()

/** The body of OwnerOrder, and of OwnerRefused, which sends it back. */
export interface OwnerOrder {
  readonly clientId: string
  readonly token: number
  readonly wanted: Wanted
  /** The user who must own the session (session/move/WaitingConnects.ts). Null: any user. */
  readonly mark: string | null
}

export const writeOwnerOrder = ({ clientId, mark, token, wanted }: OwnerOrder): Uint8Array =>
  body.reset().uint64(token).uint8(wanted).text(clientId).texts(mark === null ? [] : [mark]).written()

export const readOwnerOrder = (bytes: Buffer): OwnerOrder => {
  const reader = new BodyReader(bytes)
  return {
    token: reader.uint64(),
    wanted: wantedOf(reader.uint8()),
    clientId: reader.text(),
    mark: reader.texts()[0] ?? null
  }
}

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
