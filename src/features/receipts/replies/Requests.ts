// Sends the requests of the HTTP API or of the library. Each one listens, publishes, and waits for its reply. After a
// time-out, its receipt says how far it got.
import { Buffer } from "node:buffer"
import { randomBytes } from "node:crypto"
import { clearTimeout, setImmediate, setTimeout } from "node:timers"
import { getOrInsert } from "../../../base/std/collections.ts"
import type { ProgramRequest, RequestOutcome } from "../../../manage/feature/ProgramReceipts.ts"
import type { MessageError } from "../../../manage/messages/publishMessages.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { PublishProperties } from "../../../mqtt/Packet.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { defaultReplyTopic, expirySecondsOf, fieldKey, jsonOfPayload, missingField } from "../../../mqtt/replies.ts"
import { parseSharedFilter, validateTopicName } from "../../../mqtt/Topic.ts"
import type { ReceiptView } from "../api.ts"
import { countsText, statusTexts } from "../texts.ts"
import { ReplyListener, type Waiter } from "./ReplyListener.ts"

type Needs = Parts<"clusteredNode" | "currentSettings" | "eventStreams" | "router">
type Outcome = RequestOutcome<ReceiptView>

export interface Plan extends Omit<Waiter, "onReply"> {
  /** Without the mount point. */
  readonly replyTopic: string
  readonly properties: PublishProperties
  readonly waitMillis: number
}

export interface Caller {
  /** Callers with the same name share their listeners. */
  readonly name: string
  readonly clientId: string
  readonly mountpoint: string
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
  const responseTopic = given?.responseTopic ?? named ??
    defaultReplyTopic(topic, token, currentSettings.connection.responseInformation)
  const replyTopic = named ?? responseTopic
  if (
    !replyTopic.isWellFormed() || !validateTopicName(replyTopic) || parseSharedFilter(replyTopic)?.filter !== replyTopic
  ) {
    return "the reply topic has to be a topic name, without + and #"
  }
  const key = field === undefined ? "" : fieldKey(jsonOfPayload(payload), field)
  if (key === undefined) return missingField(field ?? "")
  const correlationData = given?.correlationData ?? Buffer.from(token)
  const messageExpiryInterval = given?.messageExpiryInterval ?? expirySecondsOf(waitMillis)
  return {
    replyTopic,
    properties: { ...given, responseTopic, correlationData, messageExpiryInterval },
    waitMillis,
    correlationData,
    // MQTT 3 has no Correlation Data, and the default topic belongs to this request alone.
    needsCorrelation: named === undefined && given?.responseTopic !== undefined,
    match: field === undefined ? undefined : { field, key },
    hearsItself: replyTopic === topic
  }
}

const progressText = (receipt: ReceiptView | undefined): string => {
  if (receipt === undefined) return "its receipt is no longer kept"
  const counts = countsText(receipt)
  return statusTexts[receipt.status] + (counts === "" ? "" : `: ${counts}`)
}

/** A response takes about 0.2 ms. */
const endsAtOnce = 16

export class Requests {
  private readonly node: Needs
  private readonly listeners = new Map<string, ReplyListener>()
  /** The requests that wait for their turn to end, by their callers. */
  private readonly ending = new Map<string, Array<() => void>>()

  constructor(node: Needs) {
    this.node = node
  }

  /** Calls `caller.publish` before it returns. */
  async send(plan: Plan, caller: Caller): Promise<Outcome> {
    const { node, listeners } = this
    const { clientId, mountpoint, name, signal } = caller
    const topic = mountpoint + plan.replyTopic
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
      else if (isListening === true && !state.isOver) state.isSent = true
      if (state.isSent) listener.add(waiter)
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
    await this.turnOf(name)
    if (outcome !== "timeout") return outcome
    const receipt = state.id === undefined ? undefined : await caller.receiptOf(state.id)
    const progress = state.id !== undefined
      ? progressText(receipt)
      : state.isSent
      ? "the broker has not acknowledged the request yet, which may still arrive"
      : "the request was not published, because another node has not confirmed the subscription"
    const message = `no reply on ${plan.replyTopic.slice(0, 200)} within ${plan.waitMillis / 1_000} s; ${progress}`
    return { _tag: "NoReply", message, receipt }
  }

  /** Thousands of replies or time-outs can come at once. Each caller ends only a few in one round of the event loop. */
  private turnOf(name: string): Promise<void> | undefined {
    const waiting = this.ending.get(name)
    if (waiting !== undefined) return new Promise((resolve) => waiting.push(resolve))
    const next: Array<() => void> = []
    const run = (): void => {
      for (const resolve of next.splice(0, endsAtOnce)) resolve()
      if (next.length > 0) setImmediate(run)
      else this.ending.delete(name)
    }
    this.ending.set(name, next)
    setImmediate(run)
    return undefined
  }
}
