// One plugin as the hooks of the broker see it. It counts the results and applies the configured policy if a result is
// missing. The failures of one hook never switch another hook off. The log says when a hook goes off and on.
import type { Effect } from "effect"
import type { PluginPolicy, PluginsSettings } from "../config/Settings.ts"
import type { EventLog } from "../metrics/EventLog.ts"
import type { Origin } from "../mqtt/Message.ts"
import { type Hook, type Outcome, pass, type PluginInfo, type Question } from "./calls.ts"
import { HookFailures, senderOf } from "./HookFailures.ts"
import type { PluginHost } from "./PluginHost.ts"
import type { PluginResult, PluginTally } from "./PluginStatus.ts"

/** The decision about a message, a client or a subscription. */
export type Verdict = Exclude<Outcome, { readonly _tag: "Failed" | "Late" }>

const results: { readonly [Tag in Outcome["_tag"]]: PluginResult } = {
  Pass: "passed",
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
  readonly log: Pick<EventLog, "about" | "error" | "info">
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
  ask(question: Question, origin: Origin, done: (verdict: Verdict) => void): void {
    if (this.successor !== undefined) return this.successor.ask(question, origin, done)
    const { hook } = question
    if (this.goneBecause !== undefined || this.failures[hook].isOff) {
      return done(this.instead(this.parts.policies.onFailure, hook))
    }
    this.host.ask(question, (outcome) => done(this.verdictFor(outcome, hook, origin)), origin)
  }

  /** Logs a failure. This is also called if a plugin ends between two calls. */
  failed(reason: string, hook?: Hook): void {
    const { log, name } = this.parts
    log.about(`${name} ${hook}`, "warning", "plugin failed", { plugin: name, hook, reason })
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
    log.error("plugin switched off", { plugin: name, ...fields, on_failure: policies.onFailure })
  }

  private verdictFor(outcome: Outcome, hook: Hook, origin: Origin): Verdict {
    const { policies: { onFailure, onTimeout, timeLimitMillis }, tally } = this.parts
    const failures = this.failures[hook]
    tally[results[outcome._tag]]++
    if (outcome._tag !== "Failed" && outcome._tag !== "Late") {
      failures.responded()
      return outcome
    }
    const isLate = outcome._tag === "Late"
    if (this.goneBecause === undefined && !failures.isOff) {
      const reason = isLate ? `it has not responded within ${timeLimitMillis} ms` : outcome.reason
      this.failed(reason, hook)
      failures.failed(senderOf(origin), reason)
    }
    return this.instead(isLate ? onTimeout : onFailure, hook)
  }

  private instead(policy: PluginPolicy, hook: Hook): Verdict {
    if (policy === "pass") return pass
    // Only a message can be dropped. Connections and subscriptions need a result, so they are refused.
    if (policy === "drop" && hook === "onMessage") return { _tag: "Drop" }
    return { _tag: "Refuse", reason: `the plugin ${this.parts.name} has no result`, reasonCode: undefined }
  }
}
