// Protects against brute-force guessing of passwords, by a temporary lockout. The guard counts wrong passwords by
// network address and by client id, and outlives reloads. Only different guesses count, so a device that repeats an old
// password does not block other clients of its network. Both tables are bounded, and the oldest entry goes first.
// Anybody can send a client id. So its pause holds for the networks that have guessed, and each further network has one
// attempt. Once as many networks have guessed as the limit allows guesses, it holds for all but the device's own.
import { networkKey } from "../../base/platform/addresses.ts"
import { evictOldest } from "../../base/std/collections.ts"
import { SetOnce } from "../../base/std/hooks.ts"
import type { AuthenticationSettings } from "../../config/Settings.ts"
import { hasToken } from "../tokens/hasToken.ts"
import type { Credentials } from "./Authenticator.ts"

export type FailureLimits = Pick<
  AuthenticationSettings,
  "failuresPerAddress" | "failuresPerClientId" | "failureWindowMillis" | "failurePauseMillis" | "failuresRemembered"
>

interface Failures {
  /** The time of the first failure in the window. */
  since: number
  /** The first characters of each guess's `credentialsKey`. */
  readonly guesses: Set<string>
  pausedUntil: number
  /** The same by the system clock, for people. */
  shownUntil?: number
  /** For a client id: the networks that have sent a wrong password, up to the limit of guesses. */
  networks?: Set<string>
}

type Guesser = Pick<Credentials, "address" | "clientId"> & Partial<Pick<Credentials, "password" | "userName">>

type Named = "address" | "client_id"

/** An address or client id that is paused from now on, for the log. */
export interface Pause {
  readonly by: Named
  readonly key: string
}

export interface TenantClaims {
  /** True if clients of different tenants may have the same client id. */
  readonly sharesClientIds?: () => boolean
  /** Returns the tenant that a user name such as "acme/dev1" claims, if there is such a tenant. */
  readonly claimedTenant?: (userName: string | undefined) => string | undefined
}

const guessLength = 8

/** A shorter password, such as "eyes.wide.shut", has the form of a token by chance. */
const shortestToken = 64

const isToken = (password: Uint8Array): boolean =>
  password.length >= shortestToken && hasToken(Buffer.from(password).toString("latin1"))

class FailureTable {
  readonly entries = new Map<string, Failures>()

  isPaused(key: string, now: number): boolean {
    const found = this.entries.get(key)
    return found !== undefined && now < found.pausedUntil
  }

  /** Returns true if the pause begins with this guess. */
  add(key: string, guess: string, now: number, limit: number, limits: FailureLimits): boolean {
    let found = this.entries.get(key)
    // A pause may be longer than the window. A failure during the pause must not end the pause.
    if (found === undefined || (now - found.since >= limits.failureWindowMillis && now >= found.pausedUntil)) {
      found = { since: now, guesses: new Set(), pausedUntil: 0 }
      this.entries.delete(key)
      // After a reload with a lower limit, a new entry still displaces only one, so running pauses stay.
      evictOldest(this.entries, Math.max(limits.failuresRemembered, this.entries.size) - 1)
      this.entries.set(key, found)
    }
    found.guesses.add(guess)
    if (found.guesses.size < limit) return false
    found.guesses.clear()
    found.since = now
    found.pausedUntil = now + limits.failurePauseMillis
    // oxlint-disable-next-line no-restricted-properties -- People compare it with their clocks.
    found.shownUntil = Date.now() + limits.failurePauseMillis
    return true
  }
}

export class FailureGuard {
  /** Says whether the client with this id has last logged in from the network of that address. */
  readonly hasComeFrom = new SetOnce<(clientId: string, address: string, userName: string | undefined) => boolean>()
  private readonly addresses = new FailureTable()
  private readonly clientIds = new FailureTable()
  private limits: FailureLimits
  private readonly tenants: TenantClaims

  constructor(limits: FailureLimits, tenants: TenantClaims = {}) {
    this.limits = limits
    this.tenants = tenants
  }

  /**
   * Each tenant has its own client ids. A token shows its tenant only once it is verified, and nobody can guess one.
   * So it counts for no client id. No client id has U+0000.
   */
  private keyOf({ clientId, password, userName }: Guesser): string | undefined {
    if (this.tenants.sharesClientIds?.() !== true) return clientId
    if (password !== undefined && isToken(password)) return undefined
    const tenant = this.tenants.claimedTenant?.(userName)
    return tenant === undefined ? clientId : `${tenant}\0${clientId}`
  }

  /**
   * Equal for the logins of one client from one network, so a stranger elsewhere cannot take its place in the queue.
   * Undefined if nothing tells it from the clients of other tenants.
   */
  waitingKeyOf(guesser: Guesser): string | undefined {
    const client = `${networkKey(guesser.address)}\0${guesser.clientId}`
    if (this.tenants.sharesClientIds?.() !== true) return client
    return this.keyOf(guesser) === undefined ? undefined : `${client}\0${guesser.userName ?? ""}`
  }

  change(limits: FailureLimits): void {
    this.limits = limits
  }

  get size(): number {
    return this.addresses.entries.size + this.clientIds.entries.size
  }

  /** Returns whether the address or the client id of this client is paused. Undefined means neither. */
  pauseOf(guesser: Guesser, now: number): Named | undefined {
    if (this.size === 0) return undefined
    const { address } = guesser
    if (this.limits.failuresPerAddress > 0 && this.addresses.isPaused(networkKey(address), now)) return "address"
    const key = this.limits.failuresPerClientId > 0 ? this.keyOf(guesser) : undefined
    if (key === undefined || !this.clientIds.isPaused(key, now)) return undefined
    const networks = this.clientIds.entries.get(key)?.networks ?? new Set()
    if (networks.has(networkKey(address))) return "client_id"
    return networks.size < this.limits.failuresPerClientId || this.isAtHome(guesser) ? undefined : "client_id"
  }

  /** The end of the pause that `pauseOf` has named, in ms since 1970. */
  endOfPause(guesser: Guesser, by: Named): number {
    const found = by === "address"
      ? this.addresses.entries.get(networkKey(guesser.address))
      : this.clientIds.entries.get(this.keyOf(guesser) ?? "")
    return found?.shownUntil ?? 0
  }

  private isAtHome({ address, clientId, userName }: Guesser): boolean {
    return this.hasComeFrom.value?.(clientId, address, userName) === true
  }

  /** Records a failed guess (its `credentialsKey`) and returns the pauses that begin with it. */
  failed(guesser: Guesser, guess: string, now: number): ReadonlyArray<Pause> {
    const { address, clientId } = guesser
    const { limits } = this
    const pauses: Array<Pause> = []
    const short = guess.slice(0, guessLength)
    const network = networkKey(address)
    if (
      limits.failuresPerAddress > 0 && this.addresses.add(network, short, now, limits.failuresPerAddress, limits)
    ) pauses.push({ by: "address", key: network })
    const key = limits.failuresPerClientId > 0 ? this.keyOf(guesser) : undefined
    if (key !== undefined && this.clientIds.add(key, short, now, limits.failuresPerClientId, limits)) {
      pauses.push({ by: "client_id", key: clientId })
    }
    const failures = key === undefined ? undefined : this.clientIds.entries.get(key)
    if (failures === undefined) return pauses
    failures.networks ??= new Set()
    if (failures.networks.size < limits.failuresPerClientId || this.isAtHome(guesser)) failures.networks.add(network)
    return pauses
  }

  /**
   * Forgets the failures for this client id, but ends no pause. The failures of its address stay, because other clients
   * may use the same address.
   */
  succeeded(credentials: Credentials, now: number): void {
    const key = this.clientIds.entries.size > 0 ? this.keyOf(credentials) : undefined
    if (key !== undefined && !this.clientIds.isPaused(key, now)) this.clientIds.entries.delete(key)
  }
}
