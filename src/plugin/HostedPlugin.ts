// One plugin as the hooks of the broker see it. It counts the answers and applies the configured policy if an answer is
// missing.
// Invariant: after too many failures in a row the plugin is off, and the log says so once.
import type { PluginPolicy, PluginsSettings } from "../config/Settings.ts"
import type { EventLog } from "../metrics/EventLog.ts"
import { type Hook, type Outcome, pass, type PluginFacts, type Question } from "./calls.ts"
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
  readonly log: Pick<EventLog, "about" | "error">
  /** The plugin is off from now on. */
  readonly switchedOff: () => void
}

export class HostedPlugin {
  readonly parts: HostedPluginParts
  readonly host: PluginHost
  /** Why it is off. */
  offBecause: string | undefined
  /**
   * The version that has replaced this one. It gets the clients that were still waiting for an earlier plugin when the
   * version changed.
   */
  successor: HostedPlugin | undefined
  private failures = 0

  constructor(parts: HostedPluginParts, host: PluginHost) {
    this.parts = parts
    this.host = host
  }

  get facts(): PluginFacts {
    return this.host.facts
  }

  has(hook: Hook): boolean {
    return this.facts.hooks.includes(hook)
  }

  /** Calls `done` exactly once, either immediately or later. */
  ask(question: Question, done: (verdict: Verdict) => void): void {
    if (this.successor !== undefined) return this.successor.ask(question, done)
    if (this.offBecause !== undefined) return done(this.instead(this.parts.policies.onFailure, question.hook))
    this.host.ask(question, (outcome) => done(this.judge(outcome, question.hook)))
  }

  private judge(outcome: Outcome, hook: Hook): Verdict {
    const { policies: { onFailure, onTimeout, timeLimitMillis }, tally } = this.parts
    tally[results[outcome._tag]]++
    if (outcome._tag !== "Failed" && outcome._tag !== "Late") {
      this.failures = 0
      return outcome
    }
    const isLate = outcome._tag === "Late"
    this.failed(isLate ? `it has not answered within ${timeLimitMillis} ms` : outcome.reason)
    return this.instead(isLate ? onTimeout : onFailure, hook)
  }

  /** This is also called if a plugin ends between two calls. */
  failed(reason: string): void {
    if (this.offBecause !== undefined) return
    const { log, name, policies: { maxFailures } } = this.parts
    log.about(name, "warning", "plugin failed", { plugin: name, reason })
    if (++this.failures >= maxFailures) this.switchOff(`${maxFailures} failures in a row, the last one: ${reason}`)
  }

  switchOff(reason: string): void {
    if (this.offBecause !== undefined) return
    const { log, name, policies: { onFailure }, switchedOff } = this.parts
    this.offBecause = reason
    log.error("plugin switched off", { plugin: name, reason, on_failure: onFailure })
    this.host.end()
    switchedOff()
  }

  private instead(policy: PluginPolicy, hook: Hook): Verdict {
    if (policy === "pass") return pass
    // Only a message can be dropped. Connections and subscriptions need an answer, so they are refused.
    if (policy === "drop" && hook === "onMessage") return { _tag: "Drop" }
    return { _tag: "Refuse", reason: `the plugin ${this.parts.name} has no answer`, reasonCode: undefined }
  }
}
