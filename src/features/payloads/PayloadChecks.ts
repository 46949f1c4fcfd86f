// Checks each message on a declared topic where it enters the cluster, and keeps samples of the invalid ones. Plain
// code, called in the publisher's turn.
import { Buffer } from "node:buffer"
import { isDeepStrictEqual } from "node:util"
import { evictOldest } from "../../base/std/collections.ts"
import { truncated } from "../../base/std/text.ts"
import { type PayloadFormat, sparkplugFormat } from "../../broker/publish/decodePayload.ts"
import type { PayloadHooks } from "../../broker/publish/MessageHooks.ts"
import { clientKeyOf, isOfClient, shownClient } from "../../config/sessionIds.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { TopicName } from "../../mqtt/TopicTable.ts"
import { payloadInvalid } from "./alerts.ts"
import type { Declaration } from "./loadDeclaration.ts"
import { maxSamples } from "./settings/names.ts"
import { TopicFormats } from "./TopicFormats.ts"

export interface InvalidSample extends Pick<Message, "payloadLength" | "publisher" | "qos" | "receivedAt" | "topic"> {
  readonly start: Buffer
  readonly error: string
}

/** What a declaration has seen on this node, since its start or the last change of the declaration. */
export class Tally {
  valid = 0
  invalid = 0
  /** The last one of each publisher, so that one device cannot displace the others. */
  readonly samples = new Map<string, InvalidSample>()
}

type Checked = Declaration & { readonly tally: Tally }

/** The value of `TopicName.declared`. `formats` tells that of former settings from the current one. */
class Found {
  readonly formats: object
  readonly checked: Checked | undefined

  constructor(formats: object, checked?: Checked) {
    this.formats = formats
    this.checked = checked
  }
}

export const sampleBytes = 4096
const longestName = 200

export class PayloadChecks implements PayloadHooks {
  all: ReadonlyArray<Checked> = []
  private formats = new TopicFormats<Checked>([], () => [])
  private found = new Map<Checked | undefined, Found>()
  private readonly node: Parts<"counters" | "log" | "publish">

  constructor(node: PayloadChecks["node"]) {
    this.node = node
  }

  /** The alert and the samples of a declaration end when it changes. */
  configure(declarations: ReadonlyArray<Declaration>): void {
    const isSame = (one: Declaration, other: Declaration) =>
      isDeepStrictEqual([one.settings, one.description], [other.settings, other.description])
    const former = this.all
    this.all = declarations.map((one) => former.find((known) => isSame(known, one)) ?? { ...one, tally: new Tally() })
    for (const one of former) {
      if (!this.all.includes(one)) this.node.log.alerts.resolve(payloadInvalid, one.settings.name)
    }
    this.formats = new TopicFormats(this.all, ({ settings }) => settings.topics)
    this.found = new Map([undefined, ...this.all].map((one) => [one, new Found(this.formats, one)]))
  }

  formatOf(topic: string): PayloadFormat | undefined {
    return this.formats.formatOf(topic)
  }

  admits(message: Message, mayRefuse: boolean, isDelayed: boolean): boolean {
    const checked = this.declarationOf(message.topicName)
    if (checked === undefined) return true
    const { births } = this.node.publish.hooks
    const error = checked.check(
      message,
      checked.format === sparkplugFormat ? births?.of(message.topic)?.names : undefined
    )
    const isRefused = error !== undefined && mayRefuse && checked.settings.invalid === "refuse"
    // A delayed message comes again when it is due.
    if (isDelayed && !isRefused) return true
    if (error === undefined) checked.tally.valid++
    else this.report(checked, message, error, isRefused)
    return !isRefused
  }

  private declarationOf(topicName: TopicName): Checked | undefined {
    const { declared } = topicName
    if (declared instanceof Found && declared.formats === this.formats) return declared.checked
    const checked = this.formats.find(topicName.text)
    topicName.declared = this.found.get(checked)
    return checked
  }

  private report({ settings: { name }, tally }: Checked, message: Message, error: string, isRefused: boolean): void {
    const { payload, payloadLength, publisher, qos, receivedAt, topic } = message
    this.node.counters.payloads_invalid_total++
    tally.invalid++
    tally.samples.delete(publisher)
    const start = Buffer.from(payload.subarray(0, sampleBytes))
    tally.samples.set(publisher, { start, error, payloadLength, publisher, qos, receivedAt, topic })
    evictOldest(tally.samples, maxSamples)
    const from = publisher === "" ? "" : ` from ${truncated(shownClient(publisher), longestName)}`
    const detail = `The payload${from} on ${truncated(topic, longestName)} is invalid: ${error}. ` +
      `The message was ${isRefused ? "refused" : "delivered"}.`
    this.node.log.alerts.report(
      payloadInvalid,
      name,
      detail,
      1,
      isOfClient(publisher) && publisher !== "" ? clientKeyOf(publisher) : undefined
    )
  }
}
