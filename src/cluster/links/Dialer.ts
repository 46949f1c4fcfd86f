// Decides which nodes to connect to, and when: the addresses of the settings and of discovery, and every member. Pure
// except for `dial`, which its owner provides.
// Invariant: each target has at most one attempt at a time, and none while its link is up. Two attempts are never
// closer together than the exponential back-off, unless the member has come back meanwhile.
import { hostPort } from "../../base/platform/Tcp.ts"
import { backoffMillis, withJitter } from "../../base/std/backoff.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import type { NodeAddress } from "../../config/sections/cluster.ts"

export interface Target {
  readonly address: NodeAddress
  /**
   * The node at this address. Always known for a member, and for another address after the node has introduced itself.
   */
  name: string | undefined
  readonly isMember: boolean
  failures: number
  nextAt: number
  /** Cancels the current attempt. */
  attempt: (() => void) | undefined
  /** The last reported reason, so that each reason is reported once. */
  lastReason: string
  /** The code with which the node has refused the last attempt (handshake.ts). */
  refusal?: number | undefined
  /** When the last link was lost, and why. 0 if there was none. */
  lostAt: number
  lostBecause: string
}

export interface DialerOptions {
  readonly self: string
  readonly maxBackoffMillis: number
  /** An address that belongs to this node or to a member is tried again after this time. */
  readonly recheckMillis: number
  /** Returns a number from 0 to 1. */
  readonly random: () => number
  /** Begins an attempt and returns a function that cancels it. */
  readonly dial: (target: Target) => () => void
  readonly isUp: (name: string) => boolean
  /** True for a member that is not forgotten. Such a node has a target of its own. */
  readonly isMember: (name: string) => boolean
}

const maxAttempts = 32
const firstMillis = 100
/**
 * If two members can connect to each other, the one with the later name waits for this time. So they rarely connect at
 * the same moment.
 */
const laterNameMillis = 250

export class Dialer {
  private readonly options: DialerOptions
  private readonly addresses = new Map<string, Target>()
  private readonly members = new Map<string, Target>()
  private attempts = 0

  constructor(options: DialerOptions) {
    this.options = options
  }

  get targets(): Iterable<Target> {
    return [...this.addresses.values(), ...this.members.values()]
  }

  /** Adds addresses of the settings, of `ctl cluster join` or of discovery. Known addresses are not changed. */
  add(addresses: ReadonlyArray<NodeAddress>, now: number): void {
    for (const address of addresses) this.targetAt(address, now)
  }

  private targetAt(address: NodeAddress, now: number): Target {
    return getOrInsert(this.addresses, keyOf(address), () => target(address, undefined, false, now))
  }

  /** Tries this address at once, even after failures. */
  callNow(address: NodeAddress, now: number): Target {
    const found = this.targetAt(address, now)
    found.failures = 0
    found.nextAt = now
    return found
  }

  /** Removes addresses that discovery no longer returns. */
  remove(addresses: ReadonlyArray<NodeAddress>): void {
    for (const address of addresses) {
      const key = keyOf(address)
      this.addresses.get(key)?.attempt?.()
      this.addresses.delete(key)
    }
  }

  /** Sets the address of a member. Undefined if the node is no longer a member. */
  member(name: string, address: NodeAddress | undefined, now: number): void {
    const known = this.members.get(name)
    // Another node may have responded at this address, such as the host of a recovery broker that had ended.
    if (known?.name === name && address !== undefined && keyOf(known.address) === keyOf(address)) return
    known?.attempt?.()
    if (address === undefined) this.members.delete(name)
    else this.members.set(name, target(address, name, true, now + this.delayFor(name)))
  }

  ofMember(name: string): Target | undefined {
    return this.members.get(name)
  }

  /** Gossip says that the member is back. Messages for moved sessions wait only for some seconds for its link. */
  isBack(name: string, now: number): void {
    const known = this.members.get(name)
    if (known !== undefined) known.nextAt = Math.min(known.nextAt, now + this.delayFor(name))
  }

  /** Call this when the link to a node went down. */
  lost(name: string, now: number, because: string): void {
    for (const target of this.targets) {
      if (target.name !== name) continue
      target.lostAt = now
      target.lostBecause = because
      target.failures = 0
      target.nextAt = now + Math.round(this.options.random() * firstMillis) + this.delayFor(name)
    }
  }

  /** Call this when an attempt failed. Returns true if the reason differs from the last one. */
  failed(target: Target, reason: string, now: number, refusal?: number): boolean {
    this.over(target)
    target.refusal = refusal
    const millis = backoffMillis(firstMillis, this.options.maxBackoffMillis, Math.min(target.failures++, 29))
    target.nextAt = now + withJitter(millis, 0.2, this.options.random())
    const isNewReason = target.lastReason !== reason
    target.lastReason = reason
    return isNewReason
  }

  /** Call this when an attempt has ended without a failure: there is a link, or the address belongs to this node. */
  reached(target: Target, now: number): void {
    this.over(target)
    target.failures = 0
    target.lastReason = ""
    target.refusal = undefined
    // This node can have got the address of a dead member, as pods in Kubernetes do.
    const isOtherMember = target.isMember && target.name !== this.options.self
    target.nextAt = now + (isOtherMember ? firstMillis : this.options.recheckMillis)
  }

  tick(now: number): void {
    for (const target of this.addresses.values()) this.consider(target, now)
    for (const target of this.members.values()) this.consider(target, now)
  }

  close(): void {
    for (const target of this.targets) target.attempt?.()
  }

  private consider(target: Target, now: number): void {
    if (target.attempt !== undefined || target.nextAt > now || this.attempts >= maxAttempts) return
    const { dial, isMember, isUp } = this.options
    const { name } = target
    if (name !== undefined && (isUp(name) || (!target.isMember && isMember(name)))) return
    this.attempts++
    target.attempt = () => {}
    const cancel = dial(target)
    if (target.attempt === undefined) return
    target.attempt = () => {
      this.over(target)
      cancel()
    }
  }

  private over(target: Target): void {
    if (target.attempt === undefined) return
    target.attempt = undefined
    this.attempts--
  }

  private delayFor(name: string): number {
    return this.options.self < name ? 0 : laterNameMillis
  }
}

export const keyOf = ({ host, port }: NodeAddress): string => hostPort(host, port)

const target = (address: NodeAddress, name: string | undefined, isMember: boolean, nextAt: number): Target => ({
  address,
  name,
  isMember,
  failures: 0,
  nextAt,
  attempt: undefined,
  lastReason: "",
  lostAt: 0,
  lostBecause: ""
})
