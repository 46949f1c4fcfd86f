// Publishes the results of a message rule again, under another topic. Each message counts how many rules it has passed.
// So rules that feed each other cannot loop for ever.
import { Effect } from "effect"
import type { Scheduler } from "../../base/otp/Scheduler.ts"
import { InputError } from "../../base/std/InputError.ts"
import { excessOf, type MessageLimits } from "../../broker/publish/messageLimits.ts"
import { type AcknowledgedParts, publishAcknowledged, type PublishQueue } from "../../broker/publish/PublishQueue.ts"
import { originWithOwner } from "../../metrics/ledger/Owner.ts"
import { Message } from "../../mqtt/Message.ts"
import { ProtocolError } from "../../mqtt/ProtocolError.ts"
import { ReasonCode, reasonName } from "../../mqtt/ReasonCode.ts"
import type { RepublishTemplates } from "./checkRules.ts"
import { type Envelope, hasBytes, templateFields } from "./Envelope.ts"
import { bytesInJson, type RuleNotices } from "./RuleNotices.ts"
import type { MessageRuleSettings } from "./settings/messageRules.ts"
import { SinkFailed, type Writer } from "./Sink.ts"
import { bytesOf, jsonOf, textOf, type Value, type ValueMap } from "./sql/Value.ts"
import { filled, filledBytes, isJsonTemplate, type Template, valueAt } from "./template.ts"

/** Limit of rules that may publish a message one after the other. */
export const maxHops = 8

export interface RepublishParts extends AcknowledgedParts {
  readonly queue: PublishQueue
  readonly scheduler: Scheduler
  readonly limits: () => MessageLimits
  /** Remembers how many rules a message has passed, until it was routed. */
  readonly hops: WeakMap<Message, number>
  readonly notices: RuleNotices
}

/** Returns a text if a value cannot stand in a topic. */
const topicError = ({ paths }: Template, fields: ValueMap): string | undefined => {
  const values = paths.map((path) => valueAt(fields, path))
  if (values.includes(null)) return "a part of its topic is missing"
  return values.some(hasBytes) ? "a part of its topic is not UTF-8" : undefined
}

const withoutDelay = (topic: string): string => topic.replace(/^(?:\$delayed\/\d+\/)+/, "")

/** True if a value has put `$` at the start of the topic, or right after `$delayed/SECONDS/`. */
const isBegunByValue = (topic: string, { texts }: Template): boolean =>
  (topic.startsWith("$") && texts[0] === "") ||
  (withoutDelay(topic).startsWith("$") && !withoutDelay(texts.join("0")).startsWith("$"))

/** A missing value gives QoS 0 and no RETAIN, as in EMQX. */
const inFlag = (value: Value): string => value === null ? "0" : textOf(value)
const qosOfText = new Map<string, 0 | 1 | 2>([["0", 0], ["1", 1], ["2", 2]])
const retainOfText = new Map([["0", false], ["false", false], ["1", true], ["true", true]])

/** JSON can hold half of a surrogate pair, as in "\ud800". UTF-8 cannot. */
const hasBrokenText = (template: Template, fields: ValueMap): boolean =>
  template.paths.some((path) => {
    const value = valueAt(fields, path)
    return typeof value === "string" && !value.isWellFormed()
  })

/** True if the payload has bytes within JSON. */
const encodesBytes = (template: Template | undefined, fields: ValueMap): boolean =>
  template === undefined || template.paths.some((path) => {
    const value = valueAt(fields, path)
    return hasBytes(value) && (isJsonTemplate(template) || !(value instanceof Uint8Array))
  })

export const republishing = (
  settings: MessageRuleSettings,
  templates: RepublishTemplates,
  parts: RepublishParts
): Writer => {
  const { name, template } = settings
  const { payload, topic } = templates
  const messageOf = (result: Envelope): Message | InputError => {
    const { hops } = result
    const fields = templateFields(result)
    if (hops >= maxHops) return new InputError(`${maxHops} rules have published it already`)
    const qos = qosOfText.get(filled(templates.qos, fields, inFlag))
    const retain = retainOfText.get(filled(templates.retain, fields, inFlag))
    if (qos === undefined) return new InputError("its QoS is not 0, 1 or 2")
    if (retain === undefined) return new InputError("its RETAIN is not true or false")
    const error = topicError(topic, fields)
    if (error !== undefined) return new InputError(`it cannot be published: ${error}`)
    if (hasBrokenText(topic, fields) || (!isJsonTemplate(payload) && hasBrokenText(payload, fields))) {
      return new InputError("a text has half of a surrogate pair, which UTF-8 cannot hold")
    }
    if (result.hasBytes === true && encodesBytes(template === "" ? undefined : payload, fields)) {
      parts.notices.encoded(bytesInJson)
    }
    try {
      const made = Message.make({
        topic: filled(topic, fields, textOf),
        payload: template === "" ? bytesOf(jsonOf(fields)) : filledBytes(payload, fields),
        qos,
        retain,
        publisher: result.crossed === undefined
          ? originWithOwner(`rule:${name}`, result.owner)
          : { clientId: `rule:${name}`, userName: undefined, address: undefined, crossed: result.crossed },
        properties: null,
        now: parts.scheduler.now
      })
      // No access rule applies here, so a client must not be able to choose a topic of the broker.
      if (isBegunByValue(made.topic, topic)) return new InputError("a value must not begin the topic with $")
      const excess = excessOf(made, parts.limits())
      if (excess !== undefined) return new InputError(`it cannot be published: ${excess}`)
      parts.hops.set(made, hops + 1)
      return made
    } catch (error) {
      if (error instanceof ProtocolError) return new InputError(`it cannot be published: ${error.message}`)
      throw error
    }
  }
  /** All messages of a batch go in one turn, so they stay in order. Then their acknowledgements are awaited together. */
  const write: Writer["write"] = (results) =>
    Effect.callback<void, SinkFailed>((resume) => {
      const refused = new Map<number, string>()
      let busyFrom = Infinity
      let left = results.length
      const onResult = () => {
        if (--left > 0) return
        if (busyFrom < Infinity) resume(failed("passing", "this broker takes no messages now", refused, busyFrom))
        else if (refused.size === 0) resume(Effect.void)
        else resume(failed("data", "some results cannot be published", refused))
      }
      const publishOne = (result: Envelope, index: number): void => {
        const message = messageOf(result)
        if (message instanceof InputError) {
          refused.set(index, message.reason)
          return onResult()
        }
        publishAcknowledged(parts, parts.queue, message, ({ quota, reasonCode }) => {
          // A retry would hold up the results of all other owners.
          if (quota !== undefined) refused.set(index, `${result.owner} has reached ${quota}`)
          else if (reasonCode === ReasonCode.QuotaExceeded) busyFrom = Math.min(busyFrom, index)
          else if (reasonCode >= 0x80) refused.set(index, `the broker refuses it: ${reasonName(reasonCode)}`)
          onResult()
        })
      }
      if (results.length === 0) return resume(Effect.void)
      parts.scheduler.enqueue({ run: () => results.forEach(publishOne) })
    })
  return { write }
}

const failed = (kind: SinkFailed["kind"], message: string, refused: ReadonlyMap<number, string>, done = 0) =>
  Effect.fail(new SinkFailed({ kind, message, refused, done }))
