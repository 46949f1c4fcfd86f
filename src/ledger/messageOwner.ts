// Finds the owner of a message that the broker keeps. Messages of one owner share one text, and a series from one
// publisher costs one comparison for each.
import type { Message } from "../mqtt/Message.ts"
import type { Origin } from "../mqtt/Origin.ts"
import { noOwner, type Owner, ownerOf } from "./Owner.ts"

const maxRecent = 4_096
const recent = new Map<Owner, Owner>()
let lastOrigin: Origin = ""
let lastOwner: Owner = noOwner

export const messageOwner = ({ origin }: Message): Owner => {
  if (origin === lastOrigin) return lastOwner
  const owner = ownerOf(origin)
  const known = recent.get(owner)
  if (known === undefined) {
    if (recent.size >= maxRecent) recent.clear()
    recent.set(owner, owner)
  }
  lastOrigin = origin
  return lastOwner = known ?? owner
}

/** For a message whose publisher is not connected here: it comes from the store, another node or a message rule. */
export const originWithOwner = (clientId: string, owner: string | undefined): Origin =>
  owner === undefined || owner === noOwner ? clientId : { clientId, userName: undefined, address: undefined, owner }
