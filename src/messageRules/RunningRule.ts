// One rule of the settings on this node: it decides for each message whether there is a result, and counts. Invariant:
// matched = written + set aside + dropped + stored, once nothing is on its way.
import { randomBytes } from "node:crypto"
import type { MessageRuleSettings } from "../config/Settings.ts"
import type { Envelope } from "./Envelope.ts"
import type { ParsedRule } from "./sql/parseRule.ts"
import type { Columns, JsonMemo } from "./sql/Scope.ts"
import { jsonOf, textOf } from "./sql/Value.ts"

export interface RuleTally {
  /** Results. */
  matched: number
  written: number
  retried: number
  setAside: number
  /** Refused results that the operator has deleted, or that had to go because there were too many. */
  discarded: number
  /** Messages of the rule's topics for which there was no result. */
  withoutResult: number
  /** Results that `on_change` or `every` has left out. They do not count as matched. */
  leftOut: number
}

/** Topics whose last result is remembered for `on_change` and `every`. */
const rememberedTopics = 100_000

let process = ""
let number = 0

/** Unique in the cluster and over restarts. */
export const newMessageId = (): string => {
  if (process === "") process = Date.now().toString(16).padStart(12, "0") + randomBytes(4).toString("hex")
  return process + (++number).toString(16).padStart(12, "0")
}

export class RunningRule {
  settings: MessageRuleSettings
  rule: ParsedRule
  readonly tally: RuleTally = {
    matched: 0,
    written: 0,
    retried: 0,
    setAside: 0,
    discarded: 0,
    withoutResult: 0,
    leftOut: 0
  }
  /** By topic: the last result, and when it came. */
  private last = new Map<string, { readonly at: number; readonly json: string }>()

  constructor(settings: MessageRuleSettings, rule: ParsedRule) {
    this.settings = settings
    this.rule = rule
  }

  change(settings: MessageRuleSettings, rule: ParsedRule): void {
    this.settings = settings
    this.rule = rule
    this.last = new Map()
  }

  /** `now` is a time in ms. */
  resultsOf(columns: Columns, hops: number, now: number, json?: JsonMemo): ReadonlyArray<Envelope> {
    const { tally } = this
    const results = this.rule.run(columns, json)
    if (results.length === 0) {
      tally.withoutResult++
      return results as ReadonlyArray<never>
    }
    const [topic, clientId, id] = ["topic", "clientid", "id"].map((name) => textOf(columns.get(name) ?? null))
    const wanted = results.filter((fields) => this.isWanted(topic ?? "", () => jsonOf(fields), now))
    tally.leftOut += results.length - wanted.length
    tally.matched += wanted.length
    return wanted.map((fields, index) => ({
      id: results.length === 1 ? id ?? "" : `${id}-${index + 1}`,
      clientId: clientId ?? "",
      topic: topic ?? "",
      hops,
      fields
    }))
  }

  private isWanted(topic: string, resultJson: () => string, now: number): boolean {
    const { everyMillis, onChange } = this.settings
    if (everyMillis === 0 && !onChange) return true
    const last = this.last.get(topic)
    const json = onChange ? resultJson() : ""
    if (last !== undefined && (now - last.at < everyMillis || (onChange && last.json === json))) return false
    this.last.delete(topic)
    this.last.set(topic, { at: now, json })
    if (this.last.size > rememberedTopics) {
      for (const oldest of this.last.keys()) {
        this.last.delete(oldest)
        break
      }
    }
    return true
  }
}
