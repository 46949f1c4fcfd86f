// Turns deliveries of another node that no session takes into dead letters, because that node deletes its copies.
import { isOfClient } from "../../../config/sessionIds.ts"
import { DeliveryState, type StoredDelivery } from "../../../store/Engine.ts"
import { messageOf } from "../../../store/storedMessage.ts"
import { addresseeOf, giveUp, type GiveUpReason } from "../giveUp.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { SessionHead } from "./RemoteSessions.ts"

/** `former` is the row of the session that had them. It names their user. */
export const giveUpRows = (
  services: SessionServices,
  former: SessionHead["row"] | undefined,
  reason: GiveUpReason,
  rows: ReadonlyArray<StoredDelivery>
): void => {
  if (former === undefined || !isOfClient(former.clientId)) return
  for (const row of rows) {
    if (row.state === DeliveryState.AwaitingPubcomp) continue
    // A broken move may have left a copy with another session.
    const delivery = { ...row, message: messageOf(row.stored, services.topics), isDoubtful: row.qos === 2 }
    giveUp(services, addresseeOf(former), reason, delivery)
  }
}
