// Limits the CPU time for password checks. All authenticators share one limit for running checks and one for waiting
// checks. Invariants: a running check keeps its slot to the end, even if the client has gone. So the limit always
// holds. Addresses take turns, so many passwords from one address do not block the clients of others.
import { Effect } from "effect"
import type { AuthenticationSettings } from "../../../config/Settings.ts"
import type { Counters } from "../../../metrics/Counters.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { networkKey } from "../../../platform/addresses.ts"
import { getOrInsert } from "../../../std/collections.ts"
import { invariant } from "../../../std/invariant.ts"
import type { AuthenticatorFailure, AuthResult, Deny } from "../Authenticator.ts"
import type { PasswordHash } from "./PasswordHash.ts"
import { verifyAtOnce, verifyPassword } from "./verifyPassword.ts"

export type PasswordLimits =
  & Pick<AuthenticationSettings, "hashesAtATime" | "hashesWaiting">
  & Partial<Pick<AuthenticationSettings, "hashesWaitingPerAddress">>

/** The whole queue is full, or this address has used its share. */
export type Busy = "busy" | "address busy"

/** The result of an authenticator when the queue is full. */
export const tooBusy = (why: Busy): Deny => ({
  _tag: "Deny",
  reasonCode: ReasonCode.ServerBusy,
  reason: why === "busy"
    ? "authentication.hashes_waiting passwords wait already to be checked"
    : "authentication.hashes_waiting_per_address passwords from this address wait already to be checked"
})

interface Waiter {
  begun: boolean
  readonly resume: (admission: "begin" | Busy) => void
}

export class PasswordChecks {
  private readonly counters: Counters
  private readonly waiting = new FairQueue<Waiter>()
  private limits: PasswordLimits
  private running = 0

  constructor(limits: PasswordLimits, counters: Counters) {
    this.limits = limits
    this.counters = counters
  }

  change(limits: PasswordLimits): Effect.Effect<void> {
    return Effect.sync(() => {
      this.limits = limits
      this.beginNext()
    })
  }

  /**
   * Says whether the password fits the hash. `address` is that of the client. `run` takes other work that needs much
   * CPU.
   */
  check(hash: PasswordHash, password: Uint8Array, address = ""): Effect.Effect<boolean | Busy, AuthenticatorFailure> {
    return Effect.suspend(() => {
      const isRight = this.checkAtOnce(hash, password)
      return isRight === undefined ? this.run(verifyPassword(hash, password), address) : Effect.succeed(isRight)
    })
  }

  /** Like `check`, for an authenticator. With a cheap hash its client needs no fiber and no time-out. */
  authenticate(
    hash: PasswordHash,
    password: Uint8Array,
    address: string,
    resultFor: (isRight: boolean) => AuthResult
  ): AuthResult | Effect.Effect<AuthResult, AuthenticatorFailure> {
    const isRight = this.checkAtOnce(hash, password)
    if (isRight !== undefined) return resultFor(isRight)
    const checked = this.check(hash, password, address)
    return Effect.map(checked, (result) => typeof result === "string" ? tooBusy(result) : resultFor(result))
  }

  private checkAtOnce(hash: PasswordHash, password: Uint8Array): boolean | undefined {
    const isRight = verifyAtOnce(hash, password)
    if (isRight !== undefined) this.counters.password_checks_total++
    return isRight
  }

  /** `work` has to run beside the event loop. */
  run<A>(work: Effect.Effect<A, AuthenticatorFailure>, address = ""): Effect.Effect<A | Busy, AuthenticatorFailure> {
    const done = Effect.sync(() => this.done())
    return Effect.uninterruptibleMask((restore) =>
      Effect.flatMap(
        restore(this.turn(networkKey(address))),
        (admission): Effect.Effect<A | Busy, AuthenticatorFailure> => {
          if (admission !== "begin") return Effect.succeed(admission)
          this.counters.password_checks_total++
          return Effect.ensuring(work, done)
        }
      )
    )
  }

  private turn(address: string): Effect.Effect<"begin" | Busy> {
    return Effect.callback((resume) => {
      const waiter: Waiter = { begun: false, resume: (admission) => resume(Effect.succeed(admission)) }
      const { hashesAtATime, hashesWaiting, hashesWaitingPerAddress = Infinity } = this.limits
      if (this.running < hashesAtATime) return this.begin(waiter)
      if (this.waiting.countOf(address) >= hashesWaitingPerAddress) return this.refuse(waiter, "address busy")
      if (this.waiting.size >= hashesWaiting) {
        const displaced = this.waiting.makeRoomFor(address)
        if (displaced === undefined) return this.refuse(waiter, "busy")
        this.refuse(displaced, "busy")
      }
      this.waiting.push(address, waiter)
      return Effect.sync(() => {
        if (waiter.begun) this.done()
        else this.waiting.delete(address, waiter)
      })
    })
  }

  private begin(waiter: Waiter): void {
    this.running++
    waiter.begun = true
    waiter.resume("begin")
  }

  private refuse(waiter: Waiter, why: Busy): void {
    this.counters.password_checks_refused_total++
    if (why === "address busy") this.counters.password_checks_refused_address_total++
    waiter.resume(why)
  }

  private done(): void {
    invariant(this.running > 0, "a password check frees its slot once")
    this.running--
    this.beginNext()
  }

  private beginNext(): void {
    while (this.running < this.limits.hashesAtATime) {
      const next = this.waiting.take()
      if (next === undefined) return
      this.begin(next)
    }
  }
}

/**
 * A round-robin queue of passwords to check, by the address that they came from. Addresses take turns, so one that
 * sends many passwords delays only its own clients. If the queue is full, the address with the most waiting items
 * makes room for others.
 */
export class FairQueue<A> {
  /** The first address has the next turn. */
  private readonly byAddress = new Map<string, Array<A>>()
  size = 0

  countOf(address: string): number {
    return this.byAddress.get(address)?.length ?? 0
  }

  push(address: string, item: A): void {
    this.size++
    getOrInsert(this.byAddress, address, () => []).push(item)
  }

  /** Takes the next item. Addresses take turns. */
  take(): A | undefined {
    for (const [address, items] of this.byAddress) {
      invariant(items.length > 0, "only an address with items has a turn")
      const item = items.shift()
      this.byAddress.delete(address)
      if (items.length > 0) this.byAddress.set(address, items)
      this.size--
      return item
    }
    return undefined
  }

  /**
   * Removes the latest item of a busier address, to make room for an item of `address`. The busier address must have at
   * least two items more than `address`. Returns undefined if there is none.
   */
  makeRoomFor(address: string): A | undefined {
    // Each address has one item, so none has to give way.
    if (this.size === this.byAddress.size) return undefined
    const own = this.countOf(address) + 1
    let most: Array<A> = []
    for (const items of this.byAddress.values()) if (items.length > most.length) most = items
    if (most.length <= own) return undefined
    this.size--
    return most.pop()
  }

  delete(address: string, item: A): void {
    const items = this.byAddress.get(address)
    const at = items?.indexOf(item) ?? -1
    if (items === undefined || at < 0) return
    items.splice(at, 1)
    this.size--
    if (items.length === 0) this.byAddress.delete(address)
  }
}
