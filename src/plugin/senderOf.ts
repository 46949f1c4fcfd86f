import { networkKey } from "../access/addresses.ts"
import type { Origin } from "../mqtt/Origin.ts"

/**
 * Names the party behind a call of a hook by facts that it cannot choose: its checked user name, or else its network.
 * Undefined for bridges, rules and the broker, which pass on the input of others.
 */
export const senderOf = (origin: Origin): string | undefined => {
  if (typeof origin === "string" || origin.address === undefined) return undefined
  const { address, by = "anonymous", userName } = origin
  return userName === undefined || by === "anonymous" ? `address ${networkKey(address)}` : `user ${userName}`
}
