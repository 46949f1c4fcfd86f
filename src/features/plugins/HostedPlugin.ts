// One plugin as the hooks of the broker see it. It counts the results and applies the configured policy if a result is
// missing. The failures of one hook never switch another hook off. The log says when a hook goes off and on.
import { Effect } from "effect"
import { networkKey } from "../../base/platform/addresses.ts"
import { backoffMillis } from "../../base/std/backoff.ts"
import { notificationPublisher } from "../../config/sessionIds.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import type { Origin } from "../../mqtt/Message.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { pluginDown, pluginFailing } from "./alerts.ts"
import {
  failed,
  type Hook,
  type HookCall,
  type Outcome,
  pass,
  type PluginInfo,
  type PluginScope,
  type SideEffect,
  timeLimitsOf
} from "./calls.ts"
import type { PluginResult, PluginTally } from "./PluginStatus.ts"
import type { PluginPolicy, PluginsSettings } from "./settings/plugins.ts"

/**
 * Where a plugin runs: in a thread (ThreadHost.ts) or in the broker itself (openInProcess.ts). A host ends with the
 * scope that it was opened in. Its pending calls then fail.
 */
export interface PluginHost {
  readonly info: PluginInfo
  /** True if many calls at once cost much less than each of them alone. */
  readonly takesBatches: boolean
  /** Calls `done` exactly once, either immediately or later. `origin` is the publisher or the client. */
  ask(question: HookCall, done: (outcome: Outcome) => void, origin: Origin): void
  /** The calls of this hook that have not begun fail. */
  cancel(hook: Hook): void
  /** Waits until every call has its result. */
  readonly drained: Effect.Effect<void>
}

export interface HostEvents {
  readonly sideEffect: (sideEffect: SideEffect) => void
  /** The plugin has ended, and no call is known to be the cause. The host starts it again. */
  readonly crashed: (reason: string) => void
  /** The plugin has ended and cannot be started again. The host goes on trying. */
  readonly gone: (reason: string) => void
  /** The plugin runs again after it was gone. */
  readonly back: () => void
}

/** The decision about a message, a client or a subscription. */
export type Verdict = Exclude<Outcome, { readonly _tag: "Failed" | "Late" }> & {
  /** The plugin had no result, so its policy has decided. */
  readonly isFailure?: true
}

const results: { readonly [Tag in Outcome["_tag"]]: PluginResult } = {
  Pass: "passed",
  Tenant: "passed",
  Change: "changed",
  Drop: "dropped",
  Refuse: "refused",
  Failed: "failed",
  Late: "late"
}

export interface HostedPluginParts {
  readonly name: string
  readonly policies: Pick<PluginsSettings, "maxFailures" | "onFailure" | "onTimeout" | "timeLimitMillis">
  /** These counts continue when a new version replaces this one. */
  readonly tally: PluginTally
  readonly log: Pick<EventLog, "about" | "alerts" | "error" | "info">
  /** Runs an effect in the background, at most until this version ends. */
  readonly fork: (effect: Effect.Effect<void>) => unknown
}

export class HostedPlugin {
  readonly parts: HostedPluginParts
  readonly host: PluginHost
  /**
   * The version that has replaced this one. It gets the clients that were still waiting for an earlier plugin when the
   * version changed.
   */
  successor: HostedPlugin | undefined
  private readonly failures: { readonly [Name in Hook]: HookFailures }
  /** Why its thread cannot be started again. */
  private goneBecause: string | undefined

  constructor(parts: HostedPluginParts, host: PluginHost) {
    this.parts = parts
    this.host = host
    this.failures = {
      onMessage: this.failuresOf("onMessage"),
      onConnect: this.failuresOf("onConnect"),
      onSubscribe: this.failuresOf("onSubscribe")
    }
  }

  /** Takes the place of a plugin that does not load. The policy decides about each call. */
  static standIn(parts: HostedPluginParts, scope: PluginScope): HostedPlugin {
    const plugin = new HostedPlugin(parts, {
      info: { ...scope, version: "", description: "" },
      takesBatches: false,
      ask: (_, done) => done(failed("it does not load")),
      cancel: () => {},
      drained: Effect.void
    })
    plugin.goneBecause = "it does not load"
    return plugin
  }

  get info(): PluginInfo {
    return this.host.info
  }

  /** True while at least one hook is not asked. */
  get isOff(): boolean {
    return this.goneBecause !== undefined || this.info.hooks.some((hook) => this.failures[hook].isOff)
  }

  /** Names the hooks that fail again and again. It is "" if there are none. */
  get failure(): string {
    return this.goneBecause ?? this.info.hooks.flatMap((hook) => {
      const { isOff, failure } = this.failures[hook]
      return failure === undefined ? [] : `${hook}${isOff ? " is off" : ""}: ${failure}`
    }).join("; ")
  }

  has(hook: Hook): boolean {
    return this.info.hooks.includes(hook)
  }

  /** Calls `done` exactly once, either immediately or later. `origin` is the publisher or the client. */
  ask(question: HookCall, origin: Origin, done: (verdict: Verdict) => void): void {
    if (this.successor !== undefined) return this.successor.ask(question, origin, done)
    const { hook } = question
    if (this.goneBecause !== undefined || this.failures[hook].isOff) {
      return done(this.instead(this.parts.policies.onFailure, hook, origin))
    }
    this.host.ask(question, (outcome) => done(this.verdictFor(outcome, hook, origin)), origin)
  }

  /** Logs a failure. This is also called if a plugin ends between two calls. */
  failed(reason: string, hook?: Hook): void {
    const { log, name } = this.parts
    log.about(`${name} ${hook}`, "warning", "plugin failed", { plugin: name, hook, reason }, raisedBeside)
    // The error may quote a payload, and alerts reach viewers and channels.
    log.alerts.report(
      pluginFailing,
      name,
      `${hook === undefined ? "It has crashed" : `Its hook ${hook} has failed`}. The log has the error.`
    )
  }

  gone(reason: string): void {
    const isNew = this.goneBecause === undefined
    this.goneBecause = `it cannot be started again: ${reason}`
    if (isNew) this.logOff({ reason: this.goneBecause })
  }

  back(): void {
    this.goneBecause = undefined
    this.parts.log.info("plugin switched on again", { plugin: this.parts.name })
  }

  private failuresOf(hook: Hook): HookFailures {
    const { fork, log, name, policies } = this.parts
    return new HookFailures(policies.maxFailures, {
      switchedOff: (reason, millis, pause) => {
        fork(pause)
        this.logOff({ hook, reason, seconds: millis / 1_000 })
        this.host.cancel(hook)
      },
      switchedOn: () => log.info("plugin switched on again", { plugin: name, hook })
    })
  }

  private logOff(fields: { readonly reason: string; readonly hook?: Hook; readonly seconds?: number }): void {
    const { log, name, policies } = this.parts
    log.error("plugin switched off", { plugin: name, ...fields, on_failure: policies.onFailure }, pluginDown)
  }

  private verdictFor(outcome: Outcome, hook: Hook, origin: Origin): Verdict {
    const { policies, tally } = this.parts
    const failures = this.failures[hook]
    tally[results[outcome._tag]]++
    if (outcome._tag !== "Failed" && outcome._tag !== "Late") {
      failures.responded()
      return outcome
    }
    const isLate = outcome._tag === "Late"
    if (this.goneBecause === undefined && !failures.isOff) {
      const reason = isLate ? `it has not responded within ${timeLimitsOf(policies)[hook]} ms` : outcome.reason
      this.failed(reason, hook)
      failures.failed(senderOf(origin), reason)
    }
    return this.instead(isLate ? policies.onTimeout : policies.onFailure, hook, origin)
  }

  private instead(policy: PluginPolicy, hook: Hook, origin: Origin): Verdict {
    // The broker needs no right for its own messages, and one of them may be the alert about this plugin.
    const isOwn = origin === "" || origin === notificationPublisher
    if (policy === "pass" || (policy === "auto" && (this.info.isOptional || isOwn))) return pass
    const refusal = { _tag: "Refuse", reason: `the plugin ${this.parts.name} has no result`, isFailure: true } as const
    if (hook !== "onMessage") return { ...refusal, reasonCode: ReasonCode.ServerUnavailable, isUndecided: true }
    if (policy === "drop") return { _tag: "Drop", isFailure: true }
    if (policy === "refuse") return { ...refusal, reasonCode: undefined }
    // PUBACK has no "server unavailable". This code makes a bridge send the message again, as a full store does.
    return { ...refusal, reasonCode: ReasonCode.QuotaExceeded, isUndecided: true }
  }
}

export const pluginBackoffMillis = (retries: number): number => backoffMillis(1_000, 60_000, retries)

/**
 * Names the party behind a call of a hook by attributes that it cannot choose: its checked user name, or else its
 * network. Undefined for bridges, message rules and the broker, which pass on the input of others.
 */
export const senderOf = (origin: Origin): string | undefined => {
  if (typeof origin === "string" || origin.address === undefined) return undefined
  const { address, by = "anonymous", userName } = origin
  return userName === undefined || by === "anonymous" ? `address ${networkKey(address)}` : `user ${userName}`
}

interface HookEvents {
  /** The listener has to run `pause`, which switches the hook on again. */
  readonly switchedOff: (reason: string, millis: number, pause: Effect.Effect<void>) => void
  readonly switchedOn: () => void
}

/**
 * The circuit breaker of one hook. It counts the failures in a row, and switches the hook off for a while if it fails
 * for everybody. Only failures for several senders switch a hook off, so nobody can do it with input of their own.
 */
export class HookFailures {
  isOff = false
  private readonly maxFailures: number
  private readonly events: HookEvents
  private readonly senders = new Set<string>()
  private inARow = 0
  private lastReason = ""
  private retries = 0

  constructor(maxFailures: number, events: HookEvents) {
    this.maxFailures = maxFailures
    this.events = events
  }

  /** Undefined unless the hook has failed `maxFailures` times since its last result. */
  get failure(): string | undefined {
    return this.inARow < this.maxFailures
      ? undefined
      : `${this.inARow} failures in a row, the last one: ${this.lastReason}`
  }

  responded(): void {
    if (this.inARow === 0 || this.isOff) return
    this.inARow = this.retries = 0
    this.senders.clear()
  }

  /** `sender` is the result of `senderOf`. */
  failed(sender: string | undefined, reason: string): void {
    if (this.isOff) return
    this.inARow++
    this.lastReason = reason
    if (sender !== undefined) this.senders.add(sender)
    if (this.senders.size >= Math.max(2, this.maxFailures)) this.switchOff()
  }

  private switchOff(): void {
    const millis = pluginBackoffMillis(this.retries++)
    this.isOff = true
    this.senders.clear()
    const switchOn = Effect.sync(() => {
      this.isOff = false
      this.events.switchedOn()
    })
    this.events.switchedOff(this.failure ?? "", millis, Effect.delay(switchOn, millis))
  }
}
