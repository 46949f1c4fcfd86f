// Encodes the wills that a node (WillCopies.ts) sends to its backup node (WillBackup.ts). Plain functions.
import type { WillCopy } from "../../../broker/session/move/RemoteSessions.ts"
import type { Peer } from "../../Bus.ts"
import { BodyReader, type BodyWriter } from "../../frameBody.ts"
import { requestKind } from "../../requests/RequestKind.ts"

/** A larger will may not fit into a frame. Its payload has at most 64 KiB, so only huge properties exceed this. */
const maxWillBytes = 128 * 1024

/** A link keeps the order of its frames. So the response confirms all copies that were sent before the request. */
export const confirmWills = requestKind<void, void>("confirm wills", { isUrgent: true })

/** One start of a node. */
export type Start = Pick<Peer, "name" | "epoch">

export interface SentWill extends WillCopy {
  /** The dead node of an inherited will. */
  readonly owner?: Start
}

/**
 * The first byte of a frame. `reset`: all earlier copies are void. `standby`: a new backup node gets the wills too, and
 * publishes them first.
 */
export const WillsHead = { update: 0, reset: 1, standby: 2 } as const

/**
 * An entry has a client id and the bytes of its will. Without bytes, the client has no will any more. An inherited will ends with its owner.
 */
export const writeWill = (to: BodyWriter, clientId: string, copy: SentWill | undefined): void => {
  const start = to.text(clientId).uint32(0).length
  if (copy === undefined || copy.packet.length > maxWillBytes) return
  to.uint64(copy.token).float64(copy.delayMillis).uint8(copy.isArmed ? 1 : 0).data(Buffer.from(copy.by)).data(
    copy.packet
  )
  if (copy.owner !== undefined) writeOwner(to, copy.owner)
  to.overwriteUint32(start - 4, to.length - start)
}

export const writeOwner = (to: BodyWriter, { epoch, name }: Start): BodyWriter => to.text(name).float64(epoch)

export const readWill = (bytes: Buffer): SentWill => {
  const from = new BodyReader(bytes)
  return {
    token: from.uint64(),
    delayMillis: from.float64(),
    isArmed: from.uint8() === 1,
    by: from.data().toString(),
    packet: from.data(),
    ...(from.atEnd ? {} : { owner: { name: from.text(), epoch: from.float64() } })
  }
}
