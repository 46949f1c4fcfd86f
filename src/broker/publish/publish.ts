// Every message enters the broker here: from clients, wills and the broker itself. The steps run from top to bottom in
// the publisher's turn. A step may refuse the message, or ask the publisher to try again later. A message
// that is refused, or that waits for a result, is neither retained nor delivered.
import { awaited } from "../../access/rules/AskedRules.ts"
import { brokersOwn } from "../../access/rules/Authorization.ts"
import { type Decision, unmountedTopic } from "../../access/rules/Rule.ts"
import { isOfTenant } from "../../config/sessionIds.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { quotaAlertOr } from "../../metrics/ledger/limitAlertOf.ts"
import { messageOwner, noOwner, type Owner, shownOwner } from "../../metrics/ledger/Owner.ts"
import type { Observers } from "../../metrics/Observers.ts"
import type { Message, Recorded } from "../../mqtt/Message.ts"
import { ProtocolError } from "../../mqtt/ProtocolError.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { isSystemTopic } from "../../mqtt/Topic.ts"
import type { Journal } from "../../store/Journal.ts"
import type { Retainer } from "../retain/Retainer.ts"
import { hasDurableSubscriber } from "../router/Matches.ts"
import { type Forward, noRemoteRoutes } from "../router/RemoteRoutes.ts"
import type { Router } from "../router/Router.ts"
import { AckWait, noWait } from "./AckWait.ts"
import { keepingLimit, receiverFull } from "./alerts.ts"
import { type HookResult, type Hooks, undecided, whenHookDecides } from "./MessageHooks.ts"
import type { PublishResult } from "./PublishResult.ts"
import { AckMode, type Source } from "./Source.ts"

export type { PublishResult }

/** Stores a delayed message. Returns its record, or a refusal. */
type Keep = () => Recorded | PublishResult

export interface Publish {
  /**
   * The result is one object, used again for the next message: read it at once. `hookResult` is the result of the
   * plugins, if they have seen the message already. A delayed message is only checked now, and then `keep` takes it.
   */
  (message: Message, source: Source, hookResult?: HookResult, keep?: Keep): PublishResult
  /** The steps that other parts add. Features add theirs with `decider`. */
  readonly hooks: Hooks
}

export const refusedWith = (reasonCode: number, denied?: Decision): PublishResult => ({
  reasonCode,
  receivers: 0,
  wait: noWait,
  denied,
  isRepeated: false,
  ...denied?.sourceFailed && { isUndecided: true }
})

/**
 * A step needs time for its result, and nothing was done with the message yet. The publisher keeps the message, and
 * publishes it again when the result is there. A client's connection has WaitingPublishes for this. Other publishers
 * have a PublishQueue.
 */
export const later: PublishResult = refusedWith(ReasonCode.UnspecifiedError)

/**
 * Waits for the step that returned `later`, then calls `done`, never within this call. Returns a function that cancels
 * the wait.
 */
export const whenDecided = ({ hooks }: Publish, source: Source, done: () => void): () => void =>
  whenHookDecides(hooks, source, done) ?? source.permissions?.fetch(done) ?? soon(done)

/** Used if a source without permissions has waited for a hook that no longer exists. */
const soon = (done: () => void): () => void => {
  let isStopped = false
  queueMicrotask(() => {
    if (!isStopped) done()
  })
  return () => {
    isStopped = true
  }
}

/** A store or a queue that the message needs has no room, or fails. The publisher keeps the message and tries again. */
export const unstorable: PublishResult = refusedWith(ReasonCode.QuotaExceeded)

const overQuota = refusedWith(ReasonCode.QuotaExceeded)
const tooLarge = refusedWith(ReasonCode.PacketTooLarge)
export const payloadInvalid = refusedWith(ReasonCode.PayloadFormatInvalid)

/** These limits refuse the messages of all owners alike, and pass by themselves. */
const commonLimits: ReadonlySet<string> = new Set([
  "retain.mailbox_capacity",
  "delayed.max_messages_per_publisher",
  "delayed.max_bytes_per_publisher"
])

/** Undefined if the refusal does not depend on the owner. */
export const refusedForOwner = (owner: Owner, limit: string): PublishResult | undefined =>
  owner === noOwner || commonLimits.has(limit) ? undefined : { ...overQuota, quota: limit }

export interface PublishParts {
  readonly router: Pick<Router, "fullReceiverOf" | "marks" | "match" | "publish" | "publishHere" | "remote">
  readonly retainer: Pick<Retainer, "limitFor" | "store" | "storeAccepted">
  readonly journal: Pick<
    Journal,
    "admission" | "announce" | "batch" | "batchOf" | "beginSpan" | "isLasting" | "retained"
  >
  readonly counters: Counters
  readonly observers: Pick<Observers, "messageAccepted" | "messageDenied" | "withoutReceiver">
  readonly log: Pick<EventLog, "about">
}

export const makePublish = (parts: PublishParts): Publish => {
  const { counters, journal, observers, retainer, router } = parts
  const otherNodes = router.remote === noRemoteRoutes ? null : router.remote
  const wait = new AckWait()
  const result = { reasonCode: 0, receivers: 0, wait, denied: undefined, isRepeated: false }
  const kept: PublishResult = { ...refusedWith(ReasonCode.Success), wait }
  const repeated: PublishResult = { ...kept, isRepeated: true }
  const hooks: Hooks = {
    gate: null,
    messages: null,
    preparer: null,
    births: null,
    payloads: null,
    receipts: null,
    sender: null
  }

  const publish = (
    message: Message,
    source: Source,
    hookResult?: HookResult,
    keep?: Keep
  ): PublishResult => {
    // Plugins may record too. Their changes share the pace of the message, but its acknowledgement does not need them.
    const span = journal.beginSpan()

    // 1. Access
    if (source.permissions !== null) {
      const decision = decisionOf(source.permissions, source.mountpoint, message)
      if (!decision.allowed) {
        if (decision === awaited) return later
        observers.messageDenied?.(message)
        return refusedWith(ReasonCode.NotAuthorized, decision)
      }
      // [MQTT-4.6.0-6] [MQTT5-4.6.0-6] The client's earlier messages may still wait on other nodes.
      if (hooks.gate !== null && message.qos > 0 && source.ackMode !== AckMode.None) {
        if (hasDurableSubscriber(router.match(message.topicName))) {
          hooks.gate.held = source
          return later
        }
      }
    }

    // 2. Hooks: plugins may change the message or drop it. Message rules may need time for a large one.
    const arrived = message
    const preparer = keep === undefined && source.replacesStored !== true ? hooks.preparer : null
    const resumed = preparer?.resume(arrived, source)
    hookResult = resumed ?? hookResult
    let receipts = message.hasProperties ? hooks.receipts : null
    const unserved = resumed === undefined ? receipts?.check(arrived, source) : undefined
    if (unserved !== undefined) return unserved
    if (hooks.messages !== null || hookResult !== undefined) {
      const outcome = hookResult ?? hooks.messages?.run(message, source)
      if (outcome === undefined) return later
      if (typeof outcome === "number") {
        if (outcome >= 0x80) {
          counters.messages_refused_total++
          hooks.messages?.refused(message, outcome, source)
          observers.messageDenied?.(message)
        } else receipts?.dropped(arrived, source)
        return outcome < undecided ? refusedWith(outcome) : { ...refusedWith(outcome - undecided), isUndecided: true }
      }
      message = outcome
      if (message.hasProperties) receipts = hooks.receipts
    }
    // A delayed message gets its stamps when it is due.
    if ((receipts !== null || hooks.sender !== null) && resumed === undefined && keep === undefined) {
      const stamped = stamp({ receipts, sender: hooks.sender }, message, arrived, source)
      if (stamped === undefined) return refuse(counters, tooLarge)
      message = stamped
    }
    if (preparer !== null && !preparer.prepare(message, arrived, source)) return later

    // 3. Limits: only if the publisher can be told that its message is refused
    if (source.ackMode !== AckMode.None) {
      if (message.qos > 0 && cannotStore(parts, message, source)) return refuse(counters, unstorable)
      if (message.qos > 0 && keep === undefined && findsReceiverFull(parts, message)) {
        return refuse(counters, unstorable)
      }
      const refusal = source.ackMode === AckMode.ReasonCode ? refusalOf(parts, message) : undefined
      if (refusal !== undefined) return refusal
    }
    if (hooks.payloads?.admits(message, source.ackMode !== AckMode.None, keep !== undefined) === false) {
      counters.messages_refused_total++
      observers.messageDenied?.(message)
      return payloadInvalid
    }
    if (keep !== undefined) {
      const record = keep()
      if ("reasonCode" in record) return record
      wait.reset(span, message.qos === 0 ? 0 : record.batch, null, record)
      return kept
    }
    const accepted = journal.beginSpan()

    // 4. Bridges: a message is delivered once, even if it arrives by several paths. No later step refuses it.
    if (message.mark !== undefined && !router.marks.enter(message, journal.batch, message !== arrived)) {
      // The original may have stored nothing. Then nobody else asks for this commit.
      if (message.qos > 0 && router.marks.batch === journal.batch) journal.announce(true)
      wait.reset(span, router.marks.batch, null)
      return repeated
    }

    if (message.receiptId !== undefined) receipts?.begin(message)
    observers.messageAccepted?.(message)
    if (message.topicName.isBirth) hooks.births?.published(message)
    // The retainer knows the retained ones.
    if (message.topicName.hasControl && !message.retain) {
      hooks.lastWithControl = { publisher: message.publisher, receivedAt: message.receivedAt, topic: message.topic }
    }

    // 5. Retain: [MQTT-3.3.1-12] [MQTT5-3.3.1-8] Without RETAIN nothing is stored, removed or replaced. `Sys` itself
    // keeps the messages under `$SYS`.
    if (message.retain && !message.topicName.isSystem) {
      const isRetained = source.ackMode === AckMode.None
        ? retainAccepted(parts, message, source)
        : retainer.store(message)
      if (!isRetained) counters.retained_rejected_total++
    }

    // 6. Router
    let receivers = source.isLocal ? router.publishHere(message) : router.publish(message)

    // 7. Other nodes
    let forward: Forward | null = null
    if (otherNodes !== null && !source.isLocal) {
      if (message.mark === undefined && router.marks.concernsOthers?.(message.topic) === true) {
        router.marks.mark(message)
      }
      const slack = message.qos === 1 ? source.slack : undefined
      const storeFirst = (message.qos === 2 && source.isDurable) || source.replacesStored === true
      const forwarded = otherNodes.publish(message, storeFirst, slack)
      receivers += forwarded.receivers
      forward = forwarded.forward
    }

    if (receivers === 0 && !message.topicName.isSystem) {
      counters.messages_no_subscribers_total++
      observers.withoutReceiver?.(message)
    }
    result.reasonCode = receivers === 0 ? ReasonCode.NoMatchingSubscribers : ReasonCode.Success
    result.receivers = receivers
    wait.reset(
      span,
      journal.batchOf(accepted),
      forward,
      message.recorded,
      message.retain || journal.isLasting(accepted)
    )
    return result
  }
  return Object.assign(publish, { hooks })
}

/** Returns undefined if the properties make the message too large for MQTT. */
const stamp = (
  { receipts, sender }: Pick<Hooks, "receipts" | "sender">,
  message: Message,
  arrived: Message,
  source: Source
): Message | undefined => {
  try {
    const named = sender === null ? message : sender(message, source)
    return receipts === null ? named : receipts.stamp(named, arrived, source)
  } catch (error) {
    if (error instanceof ProtocolError) return undefined
    throw error
  }
}

/** True if the access rules allow the message now, without a result that has to be fetched. */
export const isAllowed = (message: Message, { mountpoint, permissions }: Source): boolean =>
  permissions === null || decisionOf(permissions, mountpoint, message).allowed

export const decisionOf = (
  permissions: NonNullable<Source["permissions"]>,
  mountpoint: string,
  message: Pick<Message, "publisher" | "qos" | "retain" | "topic"> & {
    readonly topicName: { readonly isSystem: boolean }
  }
): Decision => {
  const { qos, retain, topic, topicName } = message
  if (topicName.isSystem) return brokersOwn
  if (mountpoint === "") return permissions.publish(topic, qos, retain)
  const written = unmountedTopic(mountpoint, topic)
  // A tenant has its own `$SYS`.
  return isSystemTopic(written) && isOfTenant(message.publisher)
    ? brokersOwn
    : permissions.publish(written, qos, retain)
}

/** A will was accepted with its CONNECT, and a delayed message at its arrival. So a full store takes them too. */
const retainAccepted = ({ journal, retainer }: PublishParts, message: Message, source: Source): boolean => {
  const store = () => retainer.store(message)
  const isRetained = source.isRetainPromised === true
    ? retainer.storeAccepted(message)
    : journal.admission.withoutQuota(store)
  // Its own record is deleted now. So nothing would publish it again after a crash.
  if (source.isDurable) journal.retained.hurry(message.topic)
  return isRetained
}

const refuse = (counters: Counters, result: PublishResult): PublishResult => {
  counters.messages_refused_total++
  counters.quota_exceeded_total++
  return result
}

/**
 * Refuses a payload that is declared as text but is not valid UTF-8, and a message for which the retainer has no room.
 */
const refusalOf = ({ counters, log, retainer }: PublishParts, message: Message): PublishResult | undefined => {
  if (message.breaksPayloadFormat) {
    counters.messages_refused_total++
    return payloadInvalid
  }
  const limit = message.retain && message.qos > 0 ? retainer.limitFor(message) : undefined
  if (limit === undefined) return undefined
  const owner = messageOwner(message)
  log.about(message.publisher, "warning", "retained message refused", {
    client_id: message.publisher,
    topic: message.topic,
    limit,
    owner: shownOwner(owner) || undefined
  }, quotaAlertOr(keepingLimit, owner, limit))
  return refuse(counters, refusedForOwner(owner, limit) ?? overQuota)
}

const findsReceiverFull = ({ log, router }: PublishParts, message: Message): boolean => {
  const full = router.fullReceiverOf(message)
  if (full === undefined) return false
  const fields = { receiver: full, client_id: message.publisher, topic: message.topic }
  log.about(full, "warning", "message refused: the queue of a receiver is full", fields, receiverFull)
  return true
}

/**
 * True if the store fails or is full. A full store still takes an empty retained message, because
 * that deletes one.
 */
const isStoreClosed = (journal: PublishParts["journal"], { payloadLength, retain }: Message): boolean =>
  !journal.admission.takesMessages && !(retain && payloadLength === 0 && journal.admission.takesDeletions)

/** True if a store that is closed, here or on another node, has to take the message before it can be acknowledged. */
const cannotStore = ({ journal, router }: PublishParts, message: Message, source: Source): boolean => {
  if (router.remote.cannotKeep(message)) return true
  if (!isStoreClosed(journal, message) && source.awaitsRefusal !== true) return false
  // A durable publisher's QoS 2 message is stored before it goes to other nodes.
  const isStoredFirst = message.qos === 2 && source.isDurable && router.remote.concerns(message.topicName)
  return message.retain || isStoredFirst || hasDurableSubscriber(router.match(message.topicName))
}
