// Networks as in the settings: `10.0.0.0/8`, `fd00::/8`, or a single address. Also the addresses of this machine.
// An IPv4 address that arrives over an IPv6 socket is treated as IPv4.
import { Result } from "effect"
import * as IpNetwork from "effect/net/IpNetwork"
import * as NetAddress from "effect/net/NetAddress"
import { networkInterfaces } from "node:os"
import { tryOr } from "../std/errors.ts"

/** Returns undefined if the text is not a network. */
export const networkOf = (text: string): IpNetwork.IpNetwork | undefined => {
  const whole = text.includes("/") ? text : `${text}/${text.includes(":") ? 128 : 32}`
  return Result.getOrUndefined(IpNetwork.fromString(whole))
}

export type Networks = ReadonlyArray<IpNetwork.IpNetwork>

/** Ignores texts that are not networks. The settings have been checked before. */
export const networksOf = (texts: ReadonlyArray<string>): Networks => texts.flatMap((text) => networkOf(text) ?? [])

/** `address` comes from a socket. A text that is not an address is in no network. */
export const isWithin = (networks: Networks, address: string): boolean => {
  if (networks.length === 0) return false
  const plain = /^::ffff:\d+\.\d+\.\d+\.\d+$/i.test(address) ? address.slice("::ffff:".length) : address
  // The zone, as in fe80::1%eth0, is not part of the network.
  const ip = Result.getOrUndefined(NetAddress.ipFromString(plain.split("%", 1)[0] ?? ""))
  return ip !== undefined && networks.some((network) => IpNetwork.contains(network, ip))
}

/** Returns the test of a listener for the address of a client. `deny` takes precedence, and an empty `allow` means all. */
export const admitsBy = (listener: { readonly allow: ReadonlyArray<string>; readonly deny: ReadonlyArray<string> }) => {
  const [allow, deny] = [networksOf(listener.allow), networksOf(listener.deny)]
  return (address: string): boolean => !isWithin(deny, address) && (allow.length === 0 || isWithin(allow, address))
}

/**
 * The network interfaces of this machine. None if the process may not ask for them, as in a sandbox without AF_NETLINK.
 */
export const machineInterfaces = (): ReturnType<typeof networkInterfaces> => tryOr(() => networkInterfaces(), {})

export const machineAddresses = (): ReadonlyArray<string> =>
  Object.values(machineInterfaces()).flatMap((addresses = []) => addresses.map(({ address }) => address))
