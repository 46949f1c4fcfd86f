// Decides who is charged for what a client makes the broker hold.
// A client cannot choose its owner. Client ids and unverified user names do not count.
import { networkKey } from "../../base/platform/addresses.ts"
import { type TenantKey, tenantNameOf } from "../../config/tenantNames.ts"
import type { Message, Origin } from "../../mqtt/Message.ts"

/** The store and other nodes have the same text. The log and the API have `shownOwner`. */
export type Owner = `${"user" | "key" | "address" | "listener"} ${string}` | TenantOwner | typeof noOwner

type TenantOwner = `tenant ${TenantKey}`

export const tenantOwner = (key: TenantKey): TenantOwner => `tenant ${key}`

export const isTenant = (owner: Owner): owner is TenantOwner => owner.startsWith("tenant ")

export const tenantOfOwner = (owner: Owner): TenantKey | undefined =>
  isTenant(owner) ? owner.slice("tenant ".length) as TenantKey : undefined

/** Operators see a tenant without its generation. */
export const shownOwner = (owner: Owner): string => {
  const tenant = tenantOfOwner(owner)
  return tenant === undefined ? owner : `tenant ${tenantNameOf(tenant)}`
}

/** The broker itself, its bridges, message rules and plugins, and stored data without an owner. It has no quota. */
export const noOwner = ""

/** The tenant, the verified user name, the API key, or else the address. It makes a new text, so keep the result. */
export const ownerOf = (origin: Origin): Owner => {
  if (typeof origin === "string") return noOwner
  const { address, by, owner, tenant, userName } = origin
  if (tenant !== undefined) return tenantOwner(tenant)
  if (owner !== undefined) return parseOwner(owner)
  if (userName !== undefined && by !== "anonymous") return `user ${userName}`
  return address === undefined ? noOwner : `address ${networkKey(address)}`
}

/**
 * Undefined if the publisher has no user name, or only claims one. A stored identity may lack `by`, and then its owner
 * shows a claim. The owner of a tenant's client shows nothing.
 */
export const verifiedUserName = (origin: Origin): string | undefined => {
  if (typeof origin === "string" || origin.userName === undefined) return undefined
  const { by, owner, tenant, userName } = origin
  const isChecked = by !== "anonymous" && (owner === undefined || tenant !== undefined)
  return isChecked || owner === `user ${userName}` ? userName : undefined
}

const isOwner = (text: string): text is Owner => /^(user|key|address|listener|tenant) /.test(text)

/** For a text from the store or from another node. */
export const parseOwner = (text: string | undefined): Owner => text !== undefined && isOwner(text) ? text : noOwner

const maxRecent = 4_096
const recent = new Map<Owner, Owner>()
let lastOrigin: Origin = ""
let lastOwner: Owner = noOwner

/**
 * Finds the owner of a message that the broker keeps. Messages of one owner share one text, and a series from one
 * publisher costs one comparison for each.
 */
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
