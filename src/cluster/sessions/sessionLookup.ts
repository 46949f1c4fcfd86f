// Asks a peer whose session it has for a client id. A CONNECT that may be refused does this before its claim. A lookup
// changes nothing on either node.
import type { OwnPart } from "../../broker/session/Admission.ts"
import type { Objection } from "../../broker/session/move/RemoteSessions.ts"
import type { Sessions } from "../../broker/session/Sessions.ts"
import { type Owner, parseOwner } from "../../metrics/ledger/Owner.ts"
import { BodyReader, BodyWriter } from "../frameBody.ts"
import { requestKind } from "../requests/RequestKind.ts"

interface Lookup {
  readonly clientId: string
  readonly owner?: Owner
  /** Names a user (session/move/WaitingConnects.ts). */
  readonly mark?: string
}

interface LookedUp extends OwnPart, Objection {
  readonly exists: boolean
  /** True if another user than that of `mark` has the session, or waits for it. */
  readonly isOfOtherUser: boolean
}

/** Peers may take `slowdown` times as long as usual (config/crowding.ts). */
export const sessionLookup = (slowdown: number) =>
  requestKind<Lookup, LookedUp>("session lookup", {
    request: {
      write: ({ clientId, mark = "", owner = "" }) =>
        new BodyWriter().text(clientId).text(mark).data(Buffer.from(owner)).written(),
      read: (bytes) => {
        const reader = new BodyReader(bytes)
        return { clientId: reader.text(), mark: reader.text(), owner: parseOwner(reader.data().toString()) }
      }
    },
    limitMillis: 2_000 * slowdown,
    maxDelayMillis: 0,
    // Each one belongs to a CONNECT, and those have their limit.
    maxOpen: Infinity,
    isUrgent: true
  })

export const lookUp = (
  { admission, claiming, transfers }: Sessions,
  { clientId, mark = "", owner = "" }: Lookup
): LookedUp => {
  const objection = mark === "" ? undefined : claiming.objectionTo(clientId, mark)
  return {
    ...admission.ownPartOf(clientId, owner),
    ...objection,
    exists: transfers.current(clientId) !== undefined,
    isOfOtherUser: objection !== undefined
  }
}
