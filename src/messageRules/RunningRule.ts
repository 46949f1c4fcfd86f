// One rule of the settings on this node: it decides for each message whether there is a result, and counts the
// outcomes. Invariant: matched = written + set aside + dropped + stored, once nothing is on its way.
import { createHash, randomBytes } from "node:crypto"
import type { MessageRuleSettings } from "../config/Settings.ts"
import type { Message } from "../mqtt/Message.ts"
import { sealed } from "./Envelope.ts"
import type { ParsedRule } from "./sql/parseRule.ts"
import type { Columns, JsonMemo } from "./sql/Scope.ts"
import { jsonOf, textOf, type ValueMap } from "./sql/Value.ts"
import { sourceTest } from "./topicSources.ts"

export interface RuleTally {
  /** The number of results. */
  matched: number
  written: number
  retried: number
  /** Messages that are dropped because their results are too many or too large. Each counts as one result. */
  tooLarge: number
  /** Refused results that the operator has deleted, or that were dropped at the limit. */
  discarded: number
  /** Messages of the rule's topics for which there was no result. */
  withoutResult: number
  /** Results that `on_change` or `every` has left out. They do not count as matched. */
  leftOut: number
}

/** Topics whose last result is remembered for `on_change` and `every`. */
const rememberedTopics = 100_000

/** Returns a hash, so that a text of any length needs little memory. */
const digestOf = (text: string): string => text.length < 64 ? text : createHash("sha256").update(text).digest("hex")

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
  isAbout: (message: Message) => boolean
  readonly tally: RuleTally = {
    matched: 0,
    written: 0,
    retried: 0,
    tooLarge: 0,
    discarded: 0,
    withoutResult: 0,
    leftOut: 0
  }
  /** By topic: the last result, and when it came. */
  private last = new Map<string, { readonly at: number; readonly json: string }>()

  constructor(settings: MessageRuleSettings, rule: ParsedRule) {
    this.settings = settings
    this.rule = rule
    this.isAbout = sourceTest(rule.sources)
  }

  change(settings: MessageRuleSettings, rule: ParsedRule): void {
    this.settings = settings
    this.rule = rule
    this.isAbout = sourceTest(rule.sources)
    this.last = new Map()
  }

  /** Returns the results as the rule's session keeps them. `now` is a time in ms. */
  resultsOf(columns: Columns, hops: number, now: number, json?: JsonMemo): ReadonlyArray<Message> {
    try {
      const results = this.rule.run(columns, json, this.settings.maxElements)
      if (results.length > 0) return this.seal(results, columns, hops, now)
      this.tally.withoutResult++
    } catch (error) {
      if (!(error instanceof RangeError)) throw error
      this.tally.matched++
      this.tally.tooLarge++
    }
    return []
  }

  /** Throws RangeError if the results are too large. */
  private seal(results: ReadonlyArray<ValueMap>, columns: Columns, hops: number, now: number): ReadonlyArray<Message> {
    const [topic = "", clientId = "", id = ""] = ["topic", "clientid", "id"].map((name) =>
      textOf(columns.get(name) ?? null)
    )
    let bytes = 0
    const messages = results.map((selected, index) => {
      const own = results.length === 1 ? id : `${id}-${index + 1}`
      // Each result of FOREACH needs its own id. Otherwise a sink would treat the results as duplicates.
      const fields = own !== id && selected["id"] === id ? { ...selected, id: own } : selected
      const message = sealed({ id: own, clientId, topic, hops, fields }, now, this.settings.maxAgeMillis)
      bytes += message.payloadLength
      if (bytes > this.settings.maxResultBytes) throw new RangeError("the results are too large")
      return message
    })
    // Events about connections have no topic.
    const isWanted = this.isWanted(topic === "" ? clientId : topic, results, now)
    this.tally[isWanted ? "matched" : "leftOut"] += results.length
    return isWanted ? messages : []
  }

  /** The results of one message are judged together. */
  private isWanted(subject: string, results: ReadonlyArray<ValueMap>, now: number): boolean {
    const { everyMillis, onChange } = this.settings
    if (everyMillis === 0 && !onChange) return true
    const topic = digestOf(subject)
    const last = this.last.get(topic)
    const json = onChange ? digestOf(jsonOf(results)) : ""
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
