// Tells devices that are locked out from strangers who fail to log in. It follows the events of clients, and
// docs/operate/troubleshoot.md explains its rule. A name alone is never evidence, because anybody can claim one.
// Invariant: all tables are bounded. An accepted CONNECT costs one lookup, and memory only for a new address.
import { isPrivate, networkKey } from "../../base/platform/addresses.ts"
import { withoutPort } from "../../base/platform/hostPort.ts"
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import type { Sessions } from "../../broker/session/Sessions.ts"
import { tenantOfSession } from "../../config/sessionIds.ts"
import type { ClientEvents, EventInfo } from "../../metrics/ClientEvents.ts"
import type { KnownDevices } from "./KnownDevices.ts"

export const maxRefused = 5_000
const maxNetworks = 2_048
const longestName = 256

/** A client retries if it has tried the same login this often. */
const retries = 3
/** This many clients that fail together are no coincidence. */
export const crowd = 3
/** How long an unknown client has to retry, alone and in a crowd. All times are in ms. */
const aloneMillis = 60_000
const crowdMillis = 10_000
/** A client has stopped if it is silent for three of its pauses, but at least for this time. */
const shortestSilence = 60_000
/** A later attempt is no retry. A known client may sleep between its attempts. */
const longestPause = 5 * 60_000
const longestKnownPause = 60 * 60_000

/** A client that is refused. The times are those of the broker's clock. */
export interface Refused {
  /** "" stands for all clients of this address with one user name, because some have a new id each time, or none. */
  readonly clientId: string
  readonly address: string
  readonly isKnown: boolean
  /** Its last refusal. */
  readonly info: EventInfo
  /** How often it has tried the same login. */
  readonly attempts: number
  readonly firstAt: number
  readonly lastAt: number
  /** The time between its last two attempts. */
  readonly pause: number
}

/** An address or a /64 from which a client has logged in. */
interface Network {
  connected: number
  lastLoginAt: number
}

const newNetwork = (): Network => ({ connected: 0, lastLoginAt: 0 })

export class Lockouts {
  private readonly refused = new BoundedMap<string, Refused>(maxRefused, (_, { clientId }) => tenantOfSession(clientId))
  private readonly networks = new BoundedMap<string, Network>(maxNetworks, { unshared: "a network has no tenant" })
  /** When `lockedOut` has last found each client. */
  private readonly found = new BoundedMap<string, number>(maxRefused, {
    unshared: "each check fills it from the refused clients"
  })
  private readonly history: Pick<ClientEvents, "ofClient">
  private readonly sessions: Pick<Sessions, "ofClient">
  private readonly devices: Pick<KnownDevices["Service"], "hasComeFrom"> | undefined

  constructor(
    history: Pick<ClientEvents, "ofClient">,
    sessions: Pick<Sessions, "ofClient">,
    devices: Pick<KnownDevices["Service"], "hasComeFrom"> | undefined
  ) {
    this.devices = devices
    this.history = history
    this.sessions = sessions
  }

  onConnected(clientId: string, address: string, now: number): void {
    const network = getOrInsert(this.networks, networkKey(address), newNetwork)
    network.connected++
    network.lastLoginAt = now
    if (this.refused.size > 0) this.refused.delete(`${address} id ${clientId}`)
  }

  /** The client has got in at another node, after this refusal. */
  onConnectedElsewhere({ address, clientId, lastAt }: Refused): void {
    const key = `${address} id ${clientId}`
    if (this.refused.get(key)?.lastAt === lastAt) this.refused.delete(key)
    const network = getOrInsert(this.networks, networkKey(address), newNetwork)
    network.lastLoginAt = Math.max(network.lastLoginAt, lastAt)
  }

  onDisconnected(address: string): void {
    const network = this.networkOf(address)
    // The table may have dropped the network since this client connected.
    if (network !== undefined && network.connected > 0) network.connected--
  }

  onRefused(clientId: string, address: string, info: EventInfo, now: number): void {
    if (info.blame === "nobody" || address === "") return
    const hasId = clientId !== "" && clientId.length <= longestName
    if (hasId) this.count(`${address} id ${clientId}`, { clientId, address, info }, now)
    // Scanners send a new id and no user name.
    if (!hasId || info.userName !== undefined) {
      this.count(`${address} user ${info.userName ?? ""}`, { clientId: "", address, info }, now)
    }
  }

  /** Says whether `lockedOut` has lately found this client, or one without an id at its address. */
  wasLockedOut(clientId: string, address: string): boolean {
    return this.found.has(`${address} id ${clientId}`) || this.found.has(`${address} id `)
  }

  /** Returns the last refusal for each address and user name, of the clients that have not logged in from there. */
  newcomers(now: number): ReadonlyArray<Refused> {
    const all = [...this.refused.values()].filter((one) =>
      !one.isKnown && !this.isOver(one, now) && !this.isConnected(one)
    )
    const byLogin = withoutDoubles(all).toSorted((one, other) => one.lastAt - other.lastAt)
      .map((one) => [`${one.address} ${one.info.userName ?? ""}`, one] as const)
    return [...new Map(byLogin).values()]
  }

  /** Returns the clients that are locked out at present, by their last attempts. */
  lockedOut(now: number): ReadonlyArray<Refused> {
    const trying: Array<Refused> = []
    for (const [key, one] of this.refused) {
      if (this.isOver(one, now)) this.refused.delete(key)
      else if (now - one.lastAt < Math.max(shortestSilence, 3 * one.pause) && !this.isConnected(one)) trying.push(one)
    }
    const known = trying.filter(({ isKnown }) => isKnown)
    const isCrowd = new Set(known.map(({ clientId }) => clientId)).size >= crowd
    // One stranger can fill a fair queue, such as that of logins, and then keeps out only itself.
    const wronged = trying.filter(({ info }) => info.blame === "broker")
    const isWidespread = new Set(wronged.map(({ address }) => networkKey(address))).size >= crowd
    const isWronged = ({ address, attempts, info, isKnown }: Refused) =>
      info.blame === "broker" && (isWidespread || isKnown || attempts >= retries || this.isFamiliar(address))
    const insisting = new Set(this.insisting(trying))
    const all = withoutDoubles(
      trying.filter((one) =>
        isWronged(one) || (one.isKnown && (isCrowd || one.attempts >= retries)) || insisting.has(one)
      )
    )
    for (const { address, clientId } of all) this.found.set(`${address} id ${clientId}`, now)
    for (const [key, at] of this.found) if (now - at > longestPause) this.found.delete(key)
    return all
  }

  /** The one place that decides whether the broker knows a client: it has logged in from here, or has a session. */
  private isKnown(clientId: string, address: string, userName: string | undefined): boolean {
    if (clientId === "") return false
    const session = this.sessions.ofClient(clientId)
    if (userName !== undefined && session?.userName === userName) return true
    // Without a user name, anybody could claim the session.
    if (session !== undefined && (session.userName ?? undefined) === undefined && isPrivate(address)) return true
    if (this.devices?.hasComeFrom(clientId, address, userName)) return true
    // The device may have had another address since, or its entry may be on another node.
    const network = networkKey(address)
    return this.history.ofClient(clientId).some(({ info: { event, peer = "" } }) =>
      event === "connected" && networkKey(withoutPort(peer)) === network
    )
  }

  private count(key: string, who: Pick<Refused, "address" | "clientId" | "info">, now: number): void {
    const { address, clientId, info } = who
    const found = this.refused.get(key)
    // Somebody who guesses passwords never retries.
    const earlier = found === undefined || found.info.login !== info.login || this.isOver(found, now)
      ? undefined
      : found
    const isKnown = earlier?.isKnown === true || this.isKnown(clientId, address, info.userName)
    // Strangers on the internet take no room.
    if (!isKnown && info.blame !== "broker" && !this.isFamiliar(address)) return
    this.refused.set(key, {
      ...who,
      isKnown,
      attempts: (earlier?.attempts ?? 0) + 1,
      firstAt: earlier?.firstAt ?? now,
      lastAt: now,
      pause: now - (earlier?.lastAt ?? now)
    })
  }

  /**
   * Finds the clients that keep retrying from a familiar address. Behind a proxy or NAT, strangers have such an address
   * too. So these clients count only if they outnumber those that are connected from there.
   */
  private insisting(trying: ReadonlyArray<Refused>): ReadonlyArray<Refused> {
    const retrying = trying.filter((one) => one.attempts >= retries && one.lastAt - one.firstAt >= crowdMillis)
    const all = [...Map.groupBy(withoutDoubles(retrying), ({ address }) => address)].flatMap(([address, ofAddress]) =>
      this.isFamiliar(address) && ofAddress.length > (this.networkOf(address)?.connected ?? 0) ? ofAddress : []
    )
    return all.length >= crowd ? all : all.filter(({ firstAt, lastAt }) => lastAt - firstAt >= aloneMillis)
  }

  private isFamiliar(address: string): boolean {
    return isPrivate(address) || this.networkOf(address) !== undefined
  }

  private networkOf(address: string): Network | undefined {
    return this.networks.get(networkKey(address))
  }

  /** A client without an id may be any client of its address. */
  private isOver({ address, clientId, isKnown, lastAt }: Refused, now: number): boolean {
    if (clientId === "" && (this.networkOf(address)?.lastLoginAt ?? -Infinity) >= lastAt) return true
    return now - lastAt > (isKnown ? longestKnownPause : longestPause)
  }

  /** Then the device has got in from another address, or somebody else claims its id. */
  private isConnected({ clientId }: Refused): boolean {
    return clientId !== "" && (this.sessions.ofClient(clientId)?.client ?? null) !== null
  }
}

/** An entry without a client id counts only if no client with an id stands for its address. */
const withoutDoubles = (all: ReadonlyArray<Refused>): ReadonlyArray<Refused> => {
  const named = new Set(all.filter(({ clientId }) => clientId !== "").map(({ address }) => address))
  return all.filter(({ address, clientId }) => clientId !== "" || !named.has(address))
}
