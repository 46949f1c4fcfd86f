// The frames between a claimant and the owner of a session, as bytes. Plain functions. A read beyond the end throws a
// RangeError, which closes the link.
import { BodyReader } from "../../BodyReader.ts"
import { BodyWriter } from "../../BodyWriter.ts"
import { type Wanted, wantedOf } from "../orderFrames.ts"

/** The body of OwnerOrder, and of OwnerRefused, which sends it back. */
export interface OwnerOrder {
  readonly clientId: string
  readonly token: number
  readonly wanted: Wanted
  /** The user who must own the session (session/userDigest.ts). Null: any user. */
  readonly mark: string | null
}

const body = new BodyWriter(1024)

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
