// Sends the requests of the HTTP API or of the library. Each one listens, publishes, and waits for its reply. After a
// time-out, its receipt says how far it got.
import { Buffer } from "node:buffer"
import { randomBytes } from "node:crypto"
import { clearTimeout, setTimeout } from "node:timers"
import { getOrInsert } from "../../../base/std/collections.ts"
import { shownClient } from "../../../config/sessionIds.ts"
import type { ProgramRequest, RequestOutcome } from "../../../manage/feature/ProgramReceipts.ts"
import type { MessageError } from "../../../manage/messages/publishMessages.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { PublishProperties } from "../../../mqtt/Packet.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import {
  defaultReplyTopic,
  expirySecondsOf,
  fieldKey,
  isReplyFilter,
  jsonOfPayload,
  missingField,
  replyFilterForm
} from "../../../mqtt/replies.ts"
import { matches, validateTopicName } from "../../../mqtt/Topic.ts"
import type { ReceiptView } from "../api.ts"
import { askAll } from "../QuestionKind.ts"
import { questions } from "../questions.ts"
import { receiptsOn } from "../ReceiptsService.ts"
import { countsText, statusTexts } from "../texts.ts"
import { maxFields, ReplyListener, type Waiter } from "./ReplyListener.ts"

type Needs = Parts<"clusteredNode" | "currentSettings" | "eventStreams" | "extensions" | "router" | "scheduler">
type Outcome = RequestOutcome<ReceiptView>

export interface Plan extends Omit<Waiter, "onReply"> {
  /** A topic name or a filter, without the mount point. */
  readonly replyTopic: string
  /** True if the broker has made the topic up for this request. */
  readonly isOwnTopic: boolean
  readonly properties: PublishProperties
  readonly waitMillis: number
}

export interface Caller {
  /** Callers with the same name share their listeners. */
  readonly name: string
  readonly clientId: string
  readonly mountpoint: string
  /** True if it may learn the names of all clients. */
  readonly seesAllClients: boolean
  /** Publishes if `ready` gives true. Returns the id of the receipt, or undefined if it has published nothing. */
  readonly publish: (ready: Promise<boolean>) => Promise<string | MessageError | undefined>
  readonly receiptOf: (id: string) => Promise<ReceiptView | undefined>
  readonly signal?: AbortSignal
}

/** Chooses the reply topic and the properties. Returns a text if the request is not valid. */
export const planOf = ({ currentSettings }: Parts<"currentSettings">, request: ProgramRequest): Plan | string => {
  const { matchField: field, payload, properties: given, replyTopic: named, topic, waitMillis } = request
  if (!validateTopicName(topic) || topic.startsWith("$delayed/")) return "a request needs a topic name, without a delay"
  const token = randomBytes(12).toString("hex")
  const replyTopic = named ?? given?.responseTopic ??
    defaultReplyTopic(topic, token, currentSettings.connection.responseInformation)
  if (!isReplyFilter(replyTopic)) return replyFilterForm
  // [MQTT5-3.3.2-14] A filter is no Response Topic.
  const responseTopic = given?.responseTopic ?? (validateTopicName(replyTopic) ? replyTopic : undefined)
  const key = field === undefined ? "" : fieldKey(jsonOfPayload(payload), field)
  if (key === undefined) return missingField(field ?? "")
  const correlationData = given?.correlationData ?? Buffer.from(token)
  const messageExpiryInterval = given?.messageExpiryInterval ?? expirySecondsOf(waitMillis)
  return {
    replyTopic,
    isOwnTopic: named === undefined && given?.responseTopic === undefined,
    properties: { ...given, responseTopic, correlationData, messageExpiryInterval },
    waitMillis,
    correlationData,
    // MQTT 3 has no Correlation Data, and the default topic belongs to this request alone.
    needsCorrelation: named === undefined && given?.responseTopic !== undefined,
    match: field === undefined ? undefined : { field, key },
    hearsItself: matches(replyTopic, topic)
  }
}

const progressText = (receipt: ReceiptView | undefined): string => {
  if (receipt === undefined) return "its receipt is no longer kept"
  const counts = countsText(receipt)
  return statusTexts[receipt.status] + (counts === "" ? "" : `: ${counts}`)
}

export class Requests {
  private readonly node: Needs
  private readonly listeners = new Map<string, ReplyListener>()

  constructor(node: Needs) {
    this.node = node
  }

  /** Calls `caller.publish` before it returns. */
  async send(plan: Plan, caller: Caller): Promise<Outcome> {
    const { node, listeners } = this
    const { clientId, mountpoint, name, signal } = caller
    const [topic, askedAt] = [mountpoint + plan.replyTopic, node.scheduler.refresh()]
    const key = JSON.stringify([name, clientId, topic])
    const listener = getOrInsert(listeners, key, () => new ReplyListener(node, clientId, topic))
    const { promise: ended, reject, resolve } = Promise.withResolvers<Outcome | "timeout">()
    const waiter: Waiter = { ...plan, onReply: (reply) => resolve({ _tag: "Reply", reply }) }
    const stream = { end: (message: string) => resolve({ _tag: "Ended", message }) }
    const onGone = () => stream.end("the caller has gone")
    const timer = setTimeout(() => resolve("timeout"), plan.waitMillis)
    const state: { isOver: boolean; isSent: boolean; id?: string } = { isOver: false, isSent: false }
    listener.users++
    node.eventStreams.add(stream)
    signal?.addEventListener("abort", onGone)
    const ready = Promise.race([listener.ready, ended]).then((isListening) => {
      if (isListening === false) {
        const message = "the router is too busy (router.mailbox_capacity)"
        resolve({ _tag: "Refused", message, reasonCode: ReasonCode.ServerBusy })
      }
      if (signal?.aborted === true) onGone()
      else if (isListening === true && !state.isOver) {
        state.isSent = listener.add(waiter)
        const message = `the requests that wait on one reply topic may have at most ${maxFields} different match fields`
        if (!state.isSent) resolve({ _tag: "Refused", message, reasonCode: ReasonCode.QuotaExceeded })
      }
      return state.isSent
    }, () => false)
    let outcome: Outcome | "timeout"
    try {
      caller.publish(ready).then((result) => {
        if (typeof result === "string") state.id = result
        else if (result !== undefined) resolve({ ...result, _tag: "Refused" })
      }, reject)
      outcome = await ended
    } finally {
      state.isOver = true
      clearTimeout(timer)
      signal?.removeEventListener("abort", onGone)
      node.eventStreams.delete(stream)
      listener.remove(waiter)
      if (--listener.users === 0 && listeners.delete(key)) listener.close()
    }
    await receiptsOn(node).turns.of(name)
    if (outcome !== "timeout") return outcome
    const receipt = state.id === undefined ? undefined : await caller.receiptOf(state.id)
    const progress = state.id !== undefined
      ? progressText(receipt)
      : state.isSent
      ? "the broker has not acknowledged the request yet, which may still arrive"
      : "the request was not published, because another node has not confirmed the subscription"
    const causes = await this.denialText(topic, askedAt, caller) + progress
    const message = `no reply on ${plan.replyTopic.slice(0, 200)} within ${plan.waitMillis / 1_000} s; ${causes}`
    return { _tag: "NoReply", message, receipt }
  }

  /** The device may be on any node. */
  private async denialText(filter: string, askedAt: number, { seesAllClients }: Caller): Promise<string> {
    const asked = { filter, ageMillis: this.node.scheduler.refresh() - askedAt }
    const [publisher] = (await askAll(receiptsOn(this.node), questions.denial, asked)).answers
    if (publisher === undefined) return ""
    return `the broker has denied a message${seesAllClients ? ` of ${shownClient(publisher)}` : ""} there; `
  }
}
