// The client that has asked for a receipt, as the request in the store describes it. Pure.
import type { Subject } from "../../access/rules/Rule.ts"
import { storedSubject } from "../../broker/publish/storedSubject.ts"
import { sessionIdOf } from "../../config/sessionIds.ts"
import { tenantOfOwner } from "../../metrics/ledger/Owner.ts"
import type { ReceiptRequest } from "./Receipt.ts"

export interface Requester {
  readonly sessionId: string
  readonly subject: Subject
  readonly mountpoint: string
}

export const userNameOf = ({ author }: ReceiptRequest): string | undefined =>
  author.startsWith("user ") ? author.slice("user ".length) : undefined

/** A request without a client id gets one that has the form of a message rule, so that no client can have it. */
export const sessionIdOfRequest = ({ owner, publisher }: ReceiptRequest): string => {
  const tenant = tenantOfOwner(owner)
  return publisher ?? (tenant === undefined ? "rule:$receipt" : sessionIdOf("", tenant))
}

export const requesterOf = (request: ReceiptRequest): Requester => {
  const { by = "", owner, signer } = request
  const sessionId = sessionIdOfRequest(request)
  const { mountpoint, subject } = storedSubject(by, sessionId)
  return { sessionId, mountpoint, subject: { ...subject, owner, signer } }
}
