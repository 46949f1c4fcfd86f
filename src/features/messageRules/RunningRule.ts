// One message rule of the settings on this node: it decides for each message whether there is a result, and counts the
// outcomes. Invariant: matched = written + dead letters + dropped + stored, once nothing is on its way.
import { createHash, randomBytes } from "node:crypto"
import { atOnce, type Work } from "../../base/otp/inSlices.ts"
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import { RateMeter } from "../../base/std/RateMeter.ts"
import { copyText } from "../../base/std/text.ts"
import { notificationPublisher } from "../../config/sessionIds.ts"
import type { Message } from "../../mqtt/Message.ts"
import { type Envelope, labelOf, sealed } from "./Envelope.ts"
import { messageLabelOf, type RuleNotices } from "./RuleNotices.ts"
import { ruleWarnings, templatesOf } from "./ruleWarnings.ts"
import type { MessageRuleSettings } from "./settings/messageRules.ts"
import type { SinkSettings } from "./settings/sinks.ts"
import type { Keep } from "./Sink.ts"
import { sourceTest } from "./sources.ts"
import { RuleLimit } from "./sql/Budget.ts"
import type { ParsedRule } from "./sql/parseRule.ts"
import { type Columns, type JsonMemo, messageSize, type Scope } from "./sql/Scope.ts"
import { jsonOf, partOf, textOf, type ValueMap } from "./sql/Value.ts"
import type { Template } from "./template.ts"

export interface RuleTally {
  /** The number of results. */
  matched: number
  written: number
  retried: number
  /** Messages that are dropped because the rule has reached a limit. Each counts as one result. */
  tooLarge: number
  /** Results that are not written, because their message has been at the target before. */
  loops: number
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
/** The digits that 256 consecutive ids share. */
let idPrefix = ""
const idEndings = Array.from({ length: 256 }, (_, last) => last.toString(16).padStart(2, "0"))

/** Unique in the cluster and over restarts. */
export const newMessageId = (): string => {
  if (process === "") process = Date.now().toString(16).padStart(12, "0") + randomBytes(4).toString("hex")
  const last = number++ % 256
  if (last === 0) idPrefix = process + Math.floor(number / 256).toString(16).padStart(10, "0")
  return idPrefix + idEndings[last]
}

/**
 * The results of FOREACH may have this many bytes. Without this limit, a rule that repeats a part of the payload in each
 * result would need the square of the message's size. `labelBytes` is the room for names, topic and client id.
 */
const proportionalBytes = (messageBytes: number, results: number, labelBytes: number): number =>
  1024 * 1024 + 2 * messageBytes + results * (256 + labelBytes)

export interface RuleDefinition {
  readonly settings: MessageRuleSettings
  readonly rule: ParsedRule
  readonly sink: SinkSettings | undefined
}

/** All that a rule has made of a message. Nothing of it is counted yet. */
export interface Outcome {
  readonly scope: Scope
  readonly results: ReadonlyArray<ValueMap>
  /** The results as the rule's session keeps them. */
  readonly messages: ReadonlyArray<Message>
  /** The limit that the rule has reached. Then there are no results. */
  readonly limit: string | undefined
}

/** A message and its result of this size may stay in memory beside the stored form. */
const smallBytes = 2048

const none: ReadonlyArray<never> = []
const asSelected: Partial<Envelope> = {}

export class RunningRule {
  settings: MessageRuleSettings
  rule: ParsedRule
  isAbout: (message: Message) => boolean = () => true
  warnings: ReadonlyArray<string> = []
  readonly notices: RuleNotices
  readonly tally: RuleTally = {
    matched: 0,
    written: 0,
    retried: 0,
    tooLarge: 0,
    loops: 0,
    discarded: 0,
    withoutResult: 0,
    leftOut: 0
  }
  /** Measures `tally.written` per second. Each batch and each status takes a reading. */
  readonly rate = new RateMeter({ intervals: 10, shortestMillis: 1_000, ageMillis: 1_000 })
  /** The last failure of the sink. It stays when the sink works again. `at` is in ms since 1970. */
  lastError: { readonly at: number; readonly reason: string } | undefined
  /** By topic: the last result, and when it came. */
  private readonly last = new BoundedMap<
    string,
    { readonly at: number; readonly json: string; readonly tenant: string }
  >(rememberedTopics, (_, { tenant }) => tenant || undefined)
  /** The placeholders of the rule's templates. */
  private paths: Template["paths"] = []
  private keep: Keep | undefined
  private format: string | undefined

  constructor(definition: RuleDefinition, notices: RuleNotices) {
    this.settings = definition.settings
    this.rule = definition.rule
    this.notices = notices
    this.change(definition)
  }

  change({ rule, settings, sink }: RuleDefinition, keep?: Keep, format?: string): void {
    this.format = format
    this.keep = keep
    this.settings = settings
    this.rule = rule
    const isFromSource = sourceTest(rule.sources)
    // A notice about a notification would be the next notification.
    this.isAbout = settings.notify === ""
      ? isFromSource
      : (message) => message.publisher !== notificationPublisher && isFromSource(message)
    this.warnings = ruleWarnings(settings, rule, sink)
    this.paths = templatesOf(settings, sink).flatMap(([, template]) => template.paths)
    this.last.clear()
  }

  /** Returns the results as the rule's session keeps them. `now` is a time in ms. */
  resultsOf(columns: Columns, hops: number, now: number, json?: JsonMemo): ReadonlyArray<Message> {
    return this.accept(atOnce(this.work(columns, hops, now, json)), now)
  }

  /** The first half of `resultsOf`. It changes nothing. */
  *work(columns: Columns, hops: number, now: number, json?: JsonMemo): Work<Outcome> {
    const scope = this.rule.scopeFor(columns, json)
    try {
      const begun = this.rule.begin(scope, this.settings.maxElements)
      const results = "next" in begun ? yield* begun : begun
      const [first] = results
      const messages = first === undefined
        ? none
        : results.length === 1
        ? [this.sealOne(first, scope, hops, now)]
        : yield* this.sealAll(results, scope, hops, now)
      return { scope, results, messages, limit: undefined }
    } catch (error) {
      // The runtime throws RangeError for a text or a list that is too long for it.
      if (!(error instanceof RuleLimit || error instanceof RangeError)) throw error
      return { scope, results: none, messages: none, limit: error.message }
    }
  }

  /** The second half of `resultsOf`. It counts the outcome, and applies `on_change` and `every`. */
  accept({ limit, messages, results, scope }: Outcome, now: number): ReadonlyArray<Message> {
    this.notices.report(scope, limit)
    if (limit !== undefined) {
      this.tally.matched++
      this.tally.tooLarge++
    } else if (results.length === 0) this.tally.withoutResult++
    else if (this.isWanted(scope.columns, results, now)) {
      this.tally.matched += results.length
      return messages
    } else this.tally.leftOut += results.length
    return none
  }

  private resultOwner({ columns }: Scope): string | undefined {
    return this.settings.sink === "" && this.settings.notify === "" ? columns.owner : undefined
  }

  /** Throws RuleLimit if the result is too large. */
  private sealOne(result: ValueMap, scope: Scope, hops: number, now: number): Message {
    const { clientId, topic } = messageLabelOf(scope.columns)
    const id = textOf(scope.get("id"))
    const selected = this.rule.forTemplates(result, this.paths, scope)
    const { context, fields = selected } = this.keep?.(selected, scope.columns) ?? asSelected
    const owner = this.resultOwner(scope)
    const { crossed } = scope.columns
    const envelope = {
      id,
      clientId: labelOf(clientId),
      topic,
      hops,
      fields,
      context,
      crossed,
      owner,
      format: this.format
    }
    const message = sealed(envelope, now, this.settings.maxAgeMillis, smallBytes - messageSize(scope.columns))
    this.limitResults(message.payloadLength)
    return message
  }

  /** For the results of FOREACH. Throws RuleLimit if they are too large. */
  private *sealAll(results: ReadonlyArray<ValueMap>, scope: Scope, hops: number, now: number): Work<Array<Message>> {
    const { maxAgeMillis, sql } = this.settings
    const label = messageLabelOf(scope.columns)
    const id = textOf(scope.get("id"))
    const topic = labelOf(label.topic)
    const clientId = labelOf(label.clientId)
    const owner = this.resultOwner(scope)
    const { crossed } = scope.columns
    const labelBytes = sql.length + topic.length + clientId.length + (owner?.length ?? crossed?.join().length ?? 0)
    const proportional = proportionalBytes(messageSize(scope.columns), results.length, labelBytes)
    let bytes = 0
    const messages: Array<Message> = []
    for (const result of results) {
      const selected = this.rule.forTemplates(result, this.paths, scope)
      // Each result needs its own id. Otherwise a sink would treat the results as duplicates.
      const own = `${id}-${messages.length + 1}`
      const named = partOf(selected, "id") === id ? { ...selected, id: own } : selected
      const { context, fields = named } = this.keep?.(named, scope.columns) ?? asSelected
      const envelope = { id: own, clientId, topic, hops, fields, context, crossed, owner, format: this.format }
      const message = sealed(envelope, now, maxAgeMillis)
      bytes += message.payloadLength
      this.limitResults(bytes)
      if (bytes > proportional) throw new RuleLimit("each result of FOREACH repeats a large part of the message")
      messages.push(message)
      yield 8 + (message.payloadLength >> 6)
    }
    return messages
  }

  private limitResults(bytes: number): void {
    const { maxResultBytes } = this.settings
    if (bytes > maxResultBytes) throw new RuleLimit(`the results are larger than max_result_bytes, ${maxResultBytes}`)
  }

  /** The results of one message are checked together. */
  private isWanted(columns: Columns, results: ReadonlyArray<ValueMap>, now: number): boolean {
    const { everyMillis, onChange } = this.settings
    if (everyMillis === 0 && !onChange) return true
    const label = messageLabelOf(columns)
    // Events about connections have no topic.
    const topic = digestOf(label.topic === "" ? `${label.tenant}\0${label.clientId}` : label.topic)
    const last = this.last.get(topic)
    const json = onChange ? digestOf(jsonOf(results)) : ""
    if (last !== undefined && (now - last.at < everyMillis || (onChange && last.json === json))) return false
    this.last.set(topic, { at: now, json, tenant: label.tenant && copyText(label.tenant) })
    return true
  }
}
