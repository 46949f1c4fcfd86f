// Topic rewrite and delayed publish, before `publish`: `[rewrite]` gives a message another topic, and
// `$delayed/SECONDS/` lets it wait. Every entrance passes here, in the publisher's turn.
// All steps of `publish` see the real topic. The access rules also check the topic before a rewrite, so a
// rewrite gives no client a right. Without rewrite rules, other messages cost two comparisons.
import { Buffer, isUtf8 } from "node:buffer"
import { awaited } from "../../access/rules/AskedRules.ts"
import { brokersOwn } from "../../access/rules/Authorization.ts"
import { afterRewrite, unmountedTopic } from "../../access/rules/Rule.ts"
import type { SteadyClock } from "../../base/otp/SteadyClock.ts"
import type { Regex } from "../../base/platform/regex/compileRegex.ts"
import { RegexSearch } from "../../base/platform/regex/RegexSearch.ts"
import type { RewriteRule } from "../../config/sections/rewrite.ts"
import { shownId, tenantOfSession } from "../../config/sessionIds.ts"
import type { Settings } from "../../config/Settings.ts"
import { regexOf } from "../../config/topicErrors.ts"
import { type ClientNames, type TopicError, TopicTemplate } from "../../config/TopicTemplate.ts"
import { callerIsTold } from "../../metrics/generalAlerts.ts"
import { controlCharacter, hasControl } from "../../mqtt/controlCharacters.ts"
import { type Message, renamedMessage } from "../../mqtt/Message.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { levelsOf, validateTopicName } from "../../mqtt/Topic.ts"
import { matchesName } from "../../mqtt/topicRelations.ts"
import type { DelayedMessages, DelayedMessagesParts } from "./delayed/DelayedMessages.ts"
import type { HookResult } from "./MessageHooks.ts"
import { type MessageLimits, messageLimitsOf } from "./messageLimits.ts"
import { later, type Publish, type PublishResult, refusedWith } from "./publish.ts"
import type { Source } from "./Source.ts"

export interface TopicRewriterParts extends Pick<DelayedMessagesParts, "counters" | "log" | "topics"> {
  /** Takes a message as it is. */
  readonly direct: Publish
  readonly delayed: DelayedMessages
  readonly clock: Pick<SteadyClock, "toSystemTime">
}

/** Both topics are without the mount point. */
interface Destination extends DelayedTopic {
  /** The topic that a rewrite rule has replaced. */
  readonly replaced: string | undefined
}

interface Rewrite extends Destination {
  /** The message with its real topic. */
  readonly message: Message
}

const dollar = 0x24

const notRewritten = (reason: string): TopicError => ({ error: `it cannot be rewritten: ${reason}` })

/** Maps topics and filters by one version of the settings. Pure. */
export class TopicMapping {
  readonly ofMessages: RewriteRules
  readonly ofFilters: RewriteRules
  readonly delays: boolean
  private readonly limits: MessageLimits

  constructor(settings: Settings) {
    this.ofMessages = new RewriteRules(settings.rewrite.rules, "publish")
    this.ofFilters = new RewriteRules(settings.rewrite.rules, "subscribe")
    this.delays = settings.delayed.enabled
    this.limits = messageLimitsOf(settings)
  }

  /** Takes a topic without its mount point. A rewrite rule sees it without `$delayed/SECONDS/`, and may add that. */
  destinationOf(topic: string, client: ClientNames, systemTime: number): Destination | TopicError {
    const written = this.split({ topic, delayMillis: undefined }, systemTime)
    if ("error" in written) return written
    const rewritten = this.ofMessages.apply(written.topic, client)
    if (rewritten === written.topic) return { ...written, replaced: undefined }
    const real = typeof rewritten === "string" ? this.split({ ...written, topic: rewritten }, systemTime) : rewritten
    if ("error" in real) return notRewritten(real.error)
    const error = this.errorOf(real.topic)
    return error === undefined ? { ...real, replaced: written.topic } : notRewritten(error)
  }

  private split(given: DelayedTopic, systemTime: number): DelayedTopic | TopicError {
    return this.delays ? splitDelay(given, systemTime) : given
  }

  private errorOf(topic: string): string | undefined {
    const { maxTopicLength, maxTopicLevels, refusesControl } = this.limits
    if (topic === "") return "the new topic is empty"
    if (refusesControl && hasControl(topic)) return `the new topic has ${controlCharacter}`
    if (Buffer.byteLength(topic) > maxTopicLength) return "the new topic is longer than connection.max_topic_length"
    return levelsOf(topic) > maxTopicLevels ? "the new topic is deeper than connection.max_topic_levels" : undefined
  }
}

export class TopicRewriter {
  /** The publishers of the broker call this one. */
  readonly publish: Publish
  readonly direct: Publish
  private readonly parts: TopicRewriterParts
  private rules: TopicMapping
  /** Hooks recognise a message that has waited by its identity, so its next attempt needs the same rewrite. */
  private readonly waiting = new WeakMap<Message, Rewrite>()

  constructor(parts: TopicRewriterParts, settings: Settings) {
    const direct = this.direct = parts.direct
    this.parts = parts
    this.rules = new TopicMapping(settings)
    // A message with a hook result was read before the reload that now concerns it.
    const publish = (message: Message, source: Source, hookResult?: HookResult): PublishResult =>
      this.concern(message, source) && hookResult === undefined
        ? this.lead(message, source)
        : direct(message, source, hookResult)
    this.publish = Object.assign(publish, { hooks: direct.hooks })
  }

  /** The rewrite rules for SUBSCRIBE and UNSUBSCRIBE. */
  get ofFilters(): RewriteRules {
    return this.rules.ofFilters
  }

  /** Takes the settings of a reload. They hold from the next packet on. */
  change(settings: Settings): void {
    this.rules = new TopicMapping(settings)
    this.parts.delayed.settings = settings.delayed
  }

  /** True if the message may get another topic. The messages of the broker itself never do. */
  concern(message: Message, { mountpoint }: Source): boolean {
    const { ofMessages } = this.rules
    if (ofMessages.isEmpty && message.topic.charCodeAt(mountpoint.length) !== dollar) return false
    if (message.publisher === "") return false
    const topic = unmountedTopic(mountpoint, message.topic)
    return (this.rules.delays && topic.startsWith(delayedPrefix)) || ofMessages.cover(topic)
  }

  /** The delay counts from `receivedAt`, so all messages for one Unix time are due at the same moment. */
  destinationOf(topic: string, client: ClientNames, receivedAt: number): Destination | TopicError {
    return this.rules.destinationOf(topic, client, this.parts.clock.toSystemTime(receivedAt))
  }

  private lead(written: Message, source: Source): PublishResult {
    const rewrite = this.waiting.get(written) ?? this.rewriteOf(written, source)
    if ("error" in rewrite) return this.refuse(written, rewrite)
    // Message rules and plugins pass no access rules, and their own checks have seen only the written topic.
    if (rewrite.message !== written && rewrite.message.topicName.isSystem) {
      return refusedWith(ReasonCode.NotAuthorized, brokersOwn)
    }
    const result = this.follow(rewrite, source)
    if (result === later) this.waiting.set(written, rewrite)
    else if (rewrite.replaced !== undefined && result.reasonCode < 0x80) this.parts.counters.messages_rewritten_total++
    return result
  }

  private rewriteOf(written: Message, { mountpoint }: Source): Rewrite | TopicError {
    const { address, publisher, receivedAt, userName } = written
    const client = { clientId: shownId(publisher), userName, address, tenant: tenantOfSession(publisher) }
    const destination = this.destinationOf(unmountedTopic(mountpoint, written.topic), client, receivedAt)
    if ("error" in destination) return destination
    const topic = mountpoint + destination.topic
    if (topic === written.topic && destination.delayMillis === undefined) return { ...destination, message: written }
    return validateTopicName(topic)
      ? { ...destination, message: renamedMessage(written, topic, this.parts.topics) }
      : notRewritten("the new topic is too long for the mount point")
  }

  private follow({ delayMillis, message, replaced, topic }: Rewrite, source: Source): PublishResult {
    const { delayed, direct } = this.parts
    const decision = replaced === undefined
      ? undefined
      : source.permissions?.publish(replaced, message.qos, message.retain)
    if (decision?.allowed === false) {
      return decision === awaited ? later : refusedWith(ReasonCode.NotAuthorized, decision)
    }
    const keep = delayMillis === undefined
      ? undefined
      : () => delayed.keep(message, source, message.receivedAt + delayMillis)
    const result = direct(message, source, undefined, keep)
    if (result.denied === undefined || replaced === undefined) return result
    return { ...result, denied: afterRewrite(result.denied, topic) }
  }

  private refuse({ publisher, topic }: Message, { error }: TopicError): PublishResult {
    const { counters, log } = this.parts
    counters.messages_refused_total++
    log.about(
      publisher,
      "warning",
      "message refused for its topic",
      { client_id: publisher, topic, reason: error },
      callerIsTold
    )
    log.history.droppedFrom(publisher, topic, error)
    return refusedWith(ReasonCode.TopicNameInvalid)
  }
}

// --- rewrite rules ---------------------------------------------------------------------------------------------------
// The rules of `[rewrite]`, either for messages or for subscriptions. They see a topic as its client writes it, without
// the mount point.
// A topic is rewritten once. Its rules take a limited number of steps, however long it is.

/** The rules that have the same filter. */
interface Section {
  readonly filter: string
  readonly rules: ReadonlyArray<{ readonly regex: Regex; readonly to: TopicTemplate }>
}

/** These steps take less than 1 ms. A usual pattern needs up to 20 for each byte of the topic. */
const maxSteps = 200_000

class OutOfSteps extends Error {}

class Budget {
  left = maxSteps

  spend(steps: number): void {
    if ((this.left -= steps) < 0) throw new OutOfSteps()
  }
}

export class RewriteRules {
  readonly isEmpty: boolean
  private readonly sections: ReadonlyArray<Section>

  /** The rules must have passed the checks of the settings. */
  constructor(all: ReadonlyArray<RewriteRule>, action: "publish" | "subscribe") {
    const own = all.filter((rule) => rule.action === action || rule.action === "all")
    this.isEmpty = own.length === 0
    this.sections = Array.from(Map.groupBy(own, ({ filter }) => filter), ([filter, rules]) => ({
      filter,
      rules: rules.map((rule) => ({ regex: regexOf(rule), to: new TopicTemplate(rule.to, "rewrite") }))
    }))
  }

  /** True if the filter of some rule matches. This runs no pattern. */
  cover(topic: string): boolean {
    return this.sectionOf(topic) !== undefined
  }

  /** Returns the same topic if no rule applies. The caller checks that the result is a valid name or filter. */
  apply(topic: string, client: ClientNames): string | TopicError {
    const section = this.sectionOf(topic)
    if (section === undefined) return topic
    const bytes = Buffer.from(topic)
    const budget = new Budget()
    try {
      for (const { regex, to } of section.rules) {
        const search = new RegexSearch(regex, bytes, budget)
        if (!search.next()) continue
        const groups = groupsOf(bytes, search.edges)
        return groups === undefined
          ? { error: "a group of the pattern ends within a character" }
          : to.fill(client, groups)
      }
    } catch (error) {
      if (error instanceof OutOfSteps) return { error: "the topic is too long for the pattern" }
      throw error
    }
    return topic
  }

  /** The wildcards of a subscription count as ordinary levels, as in the original. */
  private sectionOf(topic: string): Section | undefined {
    for (const section of this.sections) if (matchesName(section.filter, topic)) return section
    return undefined
  }
}

/** A group that took no part in the match is empty. Returns undefined if a group is not UTF-8. */
const groupsOf = (bytes: Buffer, edges: Int32Array): ReadonlyArray<string> | undefined => {
  const groups: Array<string> = []
  for (let edge = 2; edge < edges.length; edge += 2) {
    const group = bytes.subarray(edges[edge], edges[edge + 1])
    if (!isUtf8(group)) return undefined
    groups.push(group.toString())
  }
  return groups
}

// --- the delay -------------------------------------------------------------------------------------------------------
// Reads the prefix `$delayed/SECONDS/` of a topic.

const delayedPrefix = "$delayed/"

/** About 497 days. As in EMQX, this number and greater ones are a Unix time. */
const unixTimeFrom = 42_949_670

interface DelayedTopic {
  readonly topic: string
  /** Undefined: the topic has no prefix, and the message is published at once. */
  readonly delayMillis: number | undefined
}

/** Removes the prefixes of the topic and adds up their delays. `now` is the time of the system clock in ms. */
export const splitDelay = (given: DelayedTopic, now: number): DelayedTopic | TopicError => {
  let { delayMillis, topic } = given
  while (topic.startsWith(delayedPrefix)) {
    const [prefix, digits] = /^\$delayed\/(\d+)\/(?!$)/.exec(topic) ?? []
    if (prefix === undefined) return { error: "expected $delayed/SECONDS/TOPIC with a whole number of seconds" }
    const seconds = Number(digits)
    const millis = seconds < unixTimeFrom ? seconds * 1_000 : seconds * 1_000 - now
    // A time that has just passed is due at once. A time long ago is a delay that is too long.
    delayMillis = (delayMillis ?? 0) + Math.max(0, millis)
    if (Math.max(delayMillis, -millis) > unixTimeFrom * 1_000) {
      return { error: `expected fewer than ${unixTimeFrom} seconds, or a Unix time in seconds within 497 days` }
    }
    topic = topic.slice(prefix.length)
  }
  return { topic, delayMillis }
}
