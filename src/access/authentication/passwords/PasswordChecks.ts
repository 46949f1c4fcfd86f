// Limits the CPU time and the memory of password checks. All authenticators and the logins of operators share one
// admission queue. Cheap hashes are checked at once, and never wait.
import { Effect } from "effect"
import { type AdmissionLimits, AdmissionQueue, type Applicant, type Busy } from "../../../base/otp/AdmissionQueue.ts"
import type { AuthenticationSettings } from "../../../config/Settings.ts"
import type { Counters } from "../../../metrics/Counters.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { whenAdmitted } from "../../whenAdmitted.ts"
import type { AuthenticatorFailure, AuthResult, Deny } from "../Authenticator.ts"
import { type HashCapacity, weightOf } from "./hashCapacity.ts"
import type { PasswordHash } from "./PasswordHash.ts"
import { verifyAtOnce, verifyPassword } from "./verifyPassword.ts"

export type PasswordLimits =
  & Pick<AuthenticationSettings, "hashesAtATime" | "hashesWaiting">
  & Partial<Pick<AuthenticationSettings, "hashesWaitingPerAddress">>

export interface PasswordChecksOptions {
  /** Applies if `hashesAtATime` is 0. */
  readonly capacity: HashCapacity
  /** A check was refused because of this setting. */
  readonly onOverload?: ((limit: string) => void) | undefined
}

const limitNames: { readonly [Why in Busy]: string } = {
  busy: "authentication.hashes_at_a_time",
  "address busy": "authentication.hashes_waiting_per_address"
}

/** The result of an authenticator when the queue refuses the check. */
export const tooBusy = (why: Busy): Deny => ({
  _tag: "Deny",
  reasonCode: ReasonCode.ServerBusy,
  ...why === "address busy" && { blame: "client" },
  reason: why === "busy"
    ? "more passwords arrive than the broker can check in time"
    : "authentication.hashes_waiting_per_address passwords from this address wait already to be checked"
})

const oneThread: PasswordChecksOptions = { capacity: { threads: 1, bytes: Infinity } }

export class PasswordChecks {
  private readonly counters: Counters
  private readonly capacity: HashCapacity
  private readonly queue: AdmissionQueue
  private limits: PasswordLimits

  constructor(limits: PasswordLimits, counters: Counters, { capacity, onOverload } = oneThread) {
    this.limits = limits
    this.counters = counters
    this.capacity = capacity
    this.queue = new AdmissionQueue(this.queueLimits, (why) => {
      counters.password_checks_refused_total++
      if (why === "address busy") counters.password_checks_refused_address_total++
      onOverload?.(limitNames[why])
    })
  }

  change(limits: PasswordLimits): Effect.Effect<void> {
    return Effect.sync(() => {
      this.limits = limits
      this.queue.change(this.queueLimits)
    })
  }

  /** Says whether the password fits the hash. `run` takes other work that needs much CPU. */
  check(hash: PasswordHash, password: Uint8Array): Effect.Effect<boolean | Busy, AuthenticatorFailure> {
    return Effect.suspend(() => {
      const isRight = this.checkAtOnce(hash, password)
      return isRight === undefined ? this.checkInTurn(hash, password) : Effect.succeed(isRight)
    })
  }

  /** Like `check`, for an authenticator. With a cheap hash its client needs no fiber and no time-out. */
  authenticate(
    hash: PasswordHash,
    password: Uint8Array,
    resultFor: (isRight: boolean) => AuthResult
  ): AuthResult | Effect.Effect<AuthResult, AuthenticatorFailure> {
    const isRight = this.checkAtOnce(hash, password)
    if (isRight !== undefined) return resultFor(isRight)
    const checked = this.checkInTurn(hash, password)
    return Effect.map(checked, (result) => typeof result === "string" ? tooBusy(result) : resultFor(result))
  }

  readonly refusalOf = (applicant: Applicant): Deny | undefined => {
    const why = this.queue.refusalOf(applicant)
    return why && tooBusy(why)
  }

  /** `work` has to run beside the event loop. */
  run<A>(work: Effect.Effect<A, AuthenticatorFailure>, weight = 1): Effect.Effect<A | Busy, AuthenticatorFailure> {
    const counted = Effect.suspend(() => {
      this.counters.password_checks_total++
      return work
    })
    return whenAdmitted(this.queue, counted, Effect.succeed, weight)
  }

  private checkAtOnce(hash: PasswordHash, password: Uint8Array): boolean | undefined {
    const isRight = verifyAtOnce(hash, password)
    if (isRight !== undefined) this.counters.password_checks_total++
    return isRight
  }

  private checkInTurn(hash: PasswordHash, password: Uint8Array): Effect.Effect<boolean | Busy, AuthenticatorFailure> {
    const weight = this.limits.hashesAtATime === 0 ? weightOf(hash, this.capacity) : 1
    return this.run(verifyPassword(hash, password), weight)
  }

  private get queueLimits(): AdmissionLimits {
    const { hashesAtATime, hashesWaiting, hashesWaitingPerAddress } = this.limits
    const slots = hashesAtATime === 0 ? this.capacity.threads : hashesAtATime
    return { slots, maxWaiting: hashesWaiting, maxWaitingPerAddress: hashesWaitingPerAddress }
  }
}
