// The frame in which a node copies wills to its executor. Its first byte is 1 if all earlier copies are void. Then each
// entry has a client id and the bytes of its will. Without bytes, the client has no will any more.
import type { WillCopy } from "../../../session/move/Reconciler.ts"
import { BodyReader } from "../../BodyReader.ts"
import type { BodyWriter } from "../../BodyWriter.ts"

/**
 * A larger will may not fit into a frame. Its payload has at most 64 KiB, so only huge properties can exceed this
 * limit.
 */
const mostWillBytes = 128 * 1024

export const writeWill = (to: BodyWriter, clientId: string, copy: WillCopy | undefined): void => {
  const start = to.text(clientId).uint32(0).length
  if (copy === undefined || copy.packet.length > mostWillBytes) return
  to.uint64(copy.token).float64(copy.delayMillis).uint8(copy.isArmed ? 1 : 0).data(Buffer.from(copy.by)).data(
    copy.packet
  )
  to.overwriteUint32(start - 4, to.length - start)
}

export const readWill = (bytes: Buffer): WillCopy => {
  const from = new BodyReader(bytes)
  return {
    token: from.uint64(),
    delayMillis: from.float64(),
    isArmed: from.uint8() === 1,
    by: from.data().toString(),
    packet: from.data()
  }
}
