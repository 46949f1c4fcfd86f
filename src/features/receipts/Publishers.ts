// Serves those who ask for receipts. It checks a request, and gives the message the id of its receipt. Plain code, called
// in the publisher's turn.
// Invariants: only this file gives a published message an id, so no client can change the receipt of another. No published
// message keeps a request, so nobody who passes the message on can repeat the request with other rights.
import { Buffer } from "node:buffer"
import { awaited } from "../../access/rules/AskedRules.ts"
import { type Decision, unmountedTopic } from "../../access/rules/Rule.ts"
import type { ReceiptHooks } from "../../broker/publish/MessageHooks.ts"
import { later, type PublishResult, refusedWith, unstorable } from "../../broker/publish/publish.ts"
import { AckMode, type Source } from "../../broker/publish/Source.ts"
import { subjectOfSession, subjectText } from "../../broker/publish/storedSubject.ts"
import { isOfClient, shownClient } from "../../config/sessionIds.ts"
import { messageOwner, verifiedUserName } from "../../metrics/ledger/Owner.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { PublishProperties } from "../../mqtt/Packet.ts"
import { ReasonCode, reasonName } from "../../mqtt/ReasonCode.ts"
import { receiptIdName, receiptIdProperty, receiptRequestName, withReceiptId } from "../../mqtt/receiptId.ts"
import { hasMoreBytes, validateTopicName } from "../../mqtt/Topic.ts"
import { type Receipt, receiptIds, type ReceiptRequest } from "./Receipt.ts"
import type { Receipts, ReceiptsNeeds } from "./Receipts.ts"
import { nameOfPlugin } from "./Receiver.ts"

type WithId = (properties: PublishProperties | null) => readonly [id: string, properties: PublishProperties]

interface Wanted {
  readonly id: string | undefined
  readonly request: ReceiptRequest
}

const forOutcomes = ({ properties, publisher }: Message, { mountpoint, permissions }: Source, outcomeTopic: string) => {
  const subject = permissions?.subject ?? subjectOfSession(publisher)
  const data = properties?.correlationData
  return {
    outcomeTopic,
    correlationData: data && Buffer.from(data).toString("base64"),
    publisher,
    // The client's own rules take only valid topics. Another one is refused later.
    by: validateTopicName(outcomeTopic)
      ? subjectText(subject, mountpoint, { topic: outcomeTopic, qos: 1, retain: false })
      : "",
    signer: subject.signer
  }
}

export class Publishers implements ReceiptHooks {
  private readonly receipts: Receipts
  private readonly node: ReceiptsNeeds
  private readonly newId: () => string
  /** The authors of the messages that the API is about to publish, by the ids of their receipts. */
  private readonly expected = new Map<string, string>()
  /** The requests that have passed `check`, by their messages before and after `stamp`. */
  private readonly accepted = new WeakMap<Message, Wanted>()

  constructor(receipts: Receipts, node: ReceiptsNeeds) {
    this.receipts = receipts
    this.node = node
    this.newId = receiptIds(node.currentSettings.node.name)
  }

  /** Within `publish`, `withId` gives the properties of a message the id of a new receipt, which nobody else knows. */
  async expect<A>(author: string, publish: (withId: WithId) => Promise<A>): Promise<A> {
    const ids: Array<string> = []
    try {
      return await publish((properties) => {
        const id = this.newId()
        ids.push(id)
        this.expected.set(id, author)
        return [id, { ...properties, userProperties: [[receiptIdProperty, id], ...properties?.userProperties ?? []] }]
      })
    } finally {
      for (const id of ids) this.expected.delete(id)
    }
  }

  check(message: Message, source: Source): PublishResult | undefined {
    const wanted = this.wantedBy(message, source)
    if (wanted === undefined) return undefined
    const refusal = this.refusalOf(wanted.request, source)
    if (refusal === undefined) this.accepted.set(message, wanted)
    if (refusal === undefined || refusal === later) return refusal
    if (wanted.id !== undefined || (message.qos > 0 && source.ackMode === AckMode.ReasonCode)) return refusal
    // Nothing could tell this publisher of a refusal, so its message goes on without a receipt.
    if (refusal.quota === undefined) {
      this.receipts.reportRefusal(`a message of ${shownClient(message.publisher)}: ${reasonName(refusal.reasonCode)}`)
    }
    return undefined
  }

  /**
   * A bridge or a message rule passes on the messages of others, so a property of such a message must not choose a topic.
   * The mark or the protocol level shows the bridge of another broker that has logged in here.
   */
  private outcomeTopicOf(message: Message, { permissions }: Source): string | undefined {
    if (permissions === null || !isOfClient(message.publisher)) return undefined
    const topic = message.userProperty(receiptRequestName)
    if (topic === undefined || (message.mark === undefined && permissions.subject?.isBridge !== true)) return topic
    this.receipts.reportRefusal(`a message of ${shownClient(message.publisher)}, which has crossed a bridge`)
    return undefined
  }

  private wantedBy(message: Message, source: Source): Wanted | undefined {
    const { mountpoint } = source
    const id = this.expected.size === 0 ? undefined : message.userProperty(receiptIdName)
    const author = id === undefined ? undefined : this.expected.get(id)
    const outcomeTopic = this.outcomeTopicOf(message, source)
    if (author === undefined && outcomeTopic === undefined) return undefined
    const owner = messageOwner(message)
    const userName = verifiedUserName(message.origin)
    const request = {
      topic: mountpoint === "" ? message.topic : unmountedTopic(mountpoint, message.topic),
      owner,
      author: author ?? (userName === undefined ? "" : `user ${userName}`),
      ...outcomeTopic !== undefined && forOutcomes(message, source, mountpoint + outcomeTopic)
    }
    return { id: author === undefined ? undefined : id, request }
  }

  private refusalOf(request: ReceiptRequest, { mountpoint, permissions }: Source): PublishResult | undefined {
    const { outcomeTopic } = request
    if (outcomeTopic !== undefined) {
      const topic = outcomeTopic.slice(mountpoint.length)
      const isValid = validateTopicName(topic) && !topic.startsWith("$") && !hasMoreBytes(outcomeTopic, 65_535)
      if (!isValid) return refusedWith(ReasonCode.TopicNameInvalid)
      const decision: Decision | undefined = permissions?.publish(topic, 1, false)
      if (decision?.allowed === false) {
        return decision === awaited ? later : refusedWith(ReasonCode.NotAuthorized, decision)
      }
    }
    if (!this.node.journal.admission.takesMessages) return unstorable
    if (this.receipts.admits(request)) return undefined
    return { ...refusedWith(ReasonCode.QuotaExceeded), quota: "receipts.max_bytes" }
  }

  stamp(message: Message, arrived: Message): Message {
    const wanted = this.accepted.get(arrived)
    if (wanted === undefined) {
      const isPlain = (message.userProperty(receiptIdName) ?? message.userProperty(receiptRequestName)) === undefined
      return isPlain ? message : withReceiptId(message, undefined)
    }
    const id = wanted.id ?? this.newId()
    const stamped = withReceiptId(message, id)
    this.accepted.set(stamped, { id, request: wanted.request })
    return stamped
  }

  begin(message: Message): void {
    this.beginReceipt(message)
  }

  dropped(arrived: Message): void {
    const receipt = this.beginReceipt(arrived)
    const receiver = receipt && this.receipts.receiverOf(receipt, nameOfPlugin)
    if (receipt !== undefined && receiver !== undefined) this.receipts.apply(receipt, receiver, 0, "filtered")
  }

  private beginReceipt(message: Message): Receipt | undefined {
    const wanted = this.accepted.get(message)
    if (wanted === undefined) return undefined
    const { id = this.newId(), request } = wanted
    // A subscriber may send the id back before the API has its response.
    this.expected.delete(id)
    this.accepted.delete(message)
    this.node.counters.receipts_total++
    // A message that a plugin has dropped has no id.
    return this.receipts.begin(id, request, message.receiptId === undefined ? undefined : message)
  }
}
