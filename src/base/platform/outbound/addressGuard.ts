// The SSRF guard: decides whether the broker may connect to an address that came over the network. Dialer.ts applies it
// to sockets, and fetchTrusting.ts to HTTP. config/guard/ attaches the limits to the tables of the settings.
// Invariant: a socket gets only addresses that were checked. So DNS rebinding cannot change one in between.
import { Effect, type Scope } from "effect"
import { lookup as systemLookup, type LookupAddress } from "node:dns"
import { isIP, type LookupFunction } from "node:net"
import { InputError } from "../../std/InputError.ts"
import { hostPort } from "../hostPort.ts"
import { isWithin, machineAddresses, networksOf } from "../network.ts"
import { dialAddress } from "./dialAddress.ts"

/** The settings of `[outbound]`, and what follows from other settings. */
export interface DialLimits {
  readonly allow: ReadonlyArray<string>
  readonly deny: ReadonlyArray<string>
  readonly linkLocal: boolean
  readonly unixSockets: boolean
  readonly managementPorts: boolean
  /** The ports that the settings give to the HTTP API and the cluster. */
  readonly ownPorts: ReadonlyArray<number>
  /** The folder in which the paths of a stored URL begin. Without it, the URL may name no file. */
  readonly folder?: string
  /** True if link-local addresses are allowed, except those of metadata services. */
  readonly allowsNeighbours?: true
}

/** A table of the settings that has an address. Without limits, the address is the operator's own. */
export interface Dialling {
  readonly dialLimits?: DialLimits | undefined
}

export type Destination = { readonly host: string; readonly port: number } | { readonly path: string }

const usualPorts: ReadonlyMap<string, number> = new Map([["http:", 80], ["https:", 443], ["smtp:", 587], [
  "smtps:",
  465
]])

/** Says where the address of a broker, a web service or a mail server leads. config/database/ reads the URLs of databases. */
export const destinationOf = (address: string): Destination | undefined => {
  const remote = dialAddress(address)
  if (!(remote instanceof InputError)) return { host: remote.host, port: remote.port }
  const url = URL.parse(address)
  const usualPort = usualPorts.get(url?.protocol ?? "")
  if (url === null || usualPort === undefined) return undefined
  return { host: url.hostname.replace(/^\[(.*)\]$/, "$1"), port: Number(url.port || usualPort) }
}

export const dialRefusedCode = "ERR_OUTBOUND_REFUSED"

/** The message names the address, and the setting that would allow it. */
export class DialRefused extends Error {
  readonly code = dialRefusedCode
}

/** The management ports that this process has open. The settings do not know those that the system has chosen. */
const openPorts = new Set<{ readonly port: number }>()

/** Counts the port as a management port until the scope ends. */
export const markManagementPort = (port: number): Effect.Effect<void, never, Scope.Scope> =>
  Effect.suspend(() => {
    const open = { port }
    openPorts.add(open)
    return Effect.addFinalizer(() => Effect.sync(() => openPorts.delete(open)))
  })

const linkLocal = networksOf(["169.254.0.0/16", "fe80::/10"])
/** The metadata services of AWS, Azure, Google, Oracle and Alibaba. */
const metadata = networksOf([
  ...["169.254.169.254", "169.254.170.2", "169.254.170.23", "fd00:ec2::254", "fd00:ec2::23"],
  ...["fd20:ce::254", "100.100.100.200"]
])
const loopback = networksOf(["127.0.0.0/8", "::1"])

/** Returns the address that a connection really reaches. IPv6 can wrap an IPv4 address, and 0.0.0.0 means loopback. */
const reached = (address: string): string => {
  if (isIP(address) === 4) return address === "0.0.0.0" ? "127.0.0.1" : address
  const short = new URL(`http://[${address.replace(/%.*/s, "")}]`).hostname.slice(1, -1)
  const groups = /^::ffff:(\w+):(\w+)$/.exec(short) ?? /^64:ff9b::(\w+):(\w+)$/.exec(short)
  if (groups === null) return short === "::" ? "::1" : short
  return reached(groups.slice(1).map((group) => parseInt(group, 16)).flatMap((two) => [two >> 8, two & 255]).join("."))
}

const isOwnPort = ({ ownPorts }: DialLimits, address: string, port: number): boolean =>
  (ownPorts.includes(port) || [...openPorts].some((open) => open.port === port)) &&
  (isWithin(loopback, address) || isWithin(networksOf(machineAddresses()), address))

const reasonAgainst = (limits: DialLimits, address: string, port: number): string | undefined => {
  if (isWithin(networksOf(limits.deny), address)) return "is in outbound.deny"
  if (limits.allow.length > 0 && !isWithin(networksOf(limits.allow), address)) return "is not in outbound.allow"
  if (
    !limits.linkLocal && (isWithin(metadata, address) || (!limits.allowsNeighbours && isWithin(linkLocal, address)))
  ) {
    return "is a link-local or metadata address, which needs outbound.link_local = true in the settings file"
  }
  if (limits.managementPorts || !isOwnPort(limits, address, port)) return undefined
  return "is a management port of this broker, which needs outbound.management_ports = true in the settings file"
}

/** Decides without the name server. So it returns undefined for a host name. */
export const refusalOf = (limits: DialLimits, destination: Destination): DialRefused | undefined => {
  if ("path" in destination) {
    if (limits.unixSockets) return undefined
    return new DialRefused("a Unix socket needs outbound.unix_sockets = true in the settings file")
  }
  const { host, port } = destination
  const reason = isIP(host) === 0 ? undefined : reasonAgainst(limits, reached(host), port)
  return reason === undefined ? undefined : new DialRefused(`${hostPort(host, port)} ${reason}`)
}

export type Resolver = (host: string, done: (error: Error | null, found: ReadonlyArray<LookupAddress>) => void) => void

const systemResolver: Resolver = (host, done) => systemLookup(host, { all: true }, done)

/** Options for `connect` of node:net or node:tls. */
export interface Limited {
  readonly lookup?: LookupFunction
}

/**
 * Returns the options for the socket, or the refusal. A socket with these options uses only the
 * allowed addresses of a name, and fails with `DialRefused` if there is none.
 */
export const limitedTo = (
  limits: DialLimits | undefined,
  destination: Destination,
  resolve = systemResolver
): Limited | DialRefused => {
  if (limits === undefined) return {}
  const refusal = refusalOf(limits, destination)
  if (refusal !== undefined || "path" in destination) return refusal ?? {}
  const lookup: LookupFunction = (host, { all }, done) =>
    resolve(host, (error, found) => {
      if (error !== null) return done(error, "")
      const refusals = found.map(({ address }) => refusalOf(limits, { host: address, port: destination.port }))
      const allowed = found.filter((_, index) => refusals[index] === undefined)
      const [first] = allowed
      if (first === undefined) done(new DialRefused(`${host}: ${refusals[0]?.message ?? "no address"}`), "")
      else if (all === true) done(null, allowed)
      else done(null, first.address, first.family)
    })
  return { lookup }
}
