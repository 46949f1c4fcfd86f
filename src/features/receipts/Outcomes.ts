// Publishes the outcome messages of receipts. Each is a publish of the client that has asked for the receipt: it has that
// client as its sender, passes the access rules and plugins as they are then, and counts for the quotas of its owner.
// Invariant: a receipt whose outcome message waits is charged as waiting. So it is not evicted, and `receipts.max_bytes`
// bounds the messages that wait here.
import { Buffer } from "node:buffer"
import { chainFor } from "../../access/authentication/Authentication.ts"
import { loginIn } from "../../access/leaks/Leaks.ts"
import { type Subject, unmountedTopic } from "../../access/rules/Rule.ts"
import type { Task } from "../../base/otp/Scheduler.ts"
import { absentPublisher, isOfDeletedUser, lockOutOf } from "../../broker/publish/absentPublisher.ts"
import { PublishQueue } from "../../broker/publish/PublishQueue.ts"
import type { PublishResult } from "../../broker/publish/PublishResult.ts"
import { unmountedSize } from "../../broker/session/mountpoint.ts"
import { shownClient } from "../../config/sessionIds.ts"
import { refusalOfTenant } from "../../manage/Principal.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { operatorForbids } from "../../metrics/generalAlerts.ts"
import { type Identity, Message } from "../../mqtt/Message.ts"
import { reasonName } from "../../mqtt/ReasonCode.ts"
import type { ReceiptView } from "./api.ts"
import { circumstancesOf } from "./readReceipt.ts"
import type { Receipt, ReceiptRequest } from "./Receipt.ts"
import type { Receipts, ReceiptsNeeds } from "./Receipts.ts"
import { type Requester, requesterOf, userNameOf } from "./Requester.ts"
import { summaryOf } from "./view.ts"

/** A receipt that still waits gets an outcome message after this time, and then at most one in this time. In ms. */
const interimMillis = 1_000
const final = "final"

/** The digests are in the store. So an outcome that is added later counts only if a receiver has it. */
const digestOf = ({ counts, is_final }: ReceiptView): string => {
  const { acknowledged, cancelled, in_flight, lost, queued, replaced, sent, unknown } = counts
  const later = cancelled + replaced > 0 ? `,${cancelled},${replaced}` : ""
  return `${is_final ? final : ""}${acknowledged},${sent},${in_flight},${queued},${lost},${unknown}${later}`
}

/** The outcome messages of one requester. It exists while they wait for access rules or plugins. */
interface Line {
  readonly origin: Identity
  readonly queue: PublishQueue
}

type Needs =
  & ReceiptsNeeds
  & Parts<
    | "authentication"
    | "bans"
    | "builtIn"
    | "isStillSuperuser"
    | "leaks"
    | "ledger"
    | "ownerRates"
    | "removals"
    | "rewriter"
    | "rules"
    | "tenants"
    | "topics"
  >

export class Outcomes implements Task {
  private readonly receipts: Receipts
  private readonly node: Needs
  private readonly lines = new Map<string, Line>()
  private readonly inLine = new WeakSet<Receipt>()
  private isDue = false

  constructor(receipts: Receipts, node: Needs) {
    this.receipts = receipts
    this.node = node
    const { users } = node.builtIn
    let known = users.size
    users.onChange.listen(() => {
      if (users.size < known && !this.isDue) {
        this.isDue = true
        node.scheduler.enqueue(this)
      }
      known = users.size
    })
  }

  /** Ends the outcome messages of deleted users, so that they do not resume with a later user of the same name. */
  run(): void {
    this.isDue = false
    const { node: { builtIn, builtIn: { users } }, receipts } = this
    for (const receipt of receipts.all.values()) {
      const { request } = receipt
      if (request?.outcomeTopic === undefined || users.find(userNameOf(request) ?? "") !== undefined) continue
      if (!isOfDeletedUser(builtIn, requesterOf(request).subject)) continue
      receipt.request = { ...request, outcomeTopic: undefined }
      receipts.touch(receipt)
    }
  }

  /**
   * Publishes the counts if they have changed. Returns false if that has to wait, and the receipt then comes here again.
   * A crash can repeat the last outcome message.
   */
  tell(receipt: Receipt): boolean {
    const { id, publishedAt, request, telling: told = receipt.told, toldAt } = receipt
    if (request?.outcomeTopic === undefined) return true
    const { node: { journal, ownerRates, rules, scheduler: { now } }, receipts } = this
    const isKept = receipts.all.get(id) === receipt
    const isEnd = !isKept || receipts.isFinal(receipt)
    // Only another final outcome can correct a final one.
    if (told.startsWith(final) && !(isKept && isEnd)) return true
    // The commit that is under way ends the receipt, so a slow disk causes no interim message.
    if (!isEnd && receipt.open === 0 && receipt.batch > journal.committed) return false
    if (!isEnd && now < Math.max(publishedAt, toldAt) + interimMillis) return this.postpone(receipt)
    // A receipt at the end of its retention cannot wait, so its message may leave the quota in debt.
    if (isKept && (this.inLine.has(receipt) || rules.lock !== undefined || ownerRates.isUsedUp(request.owner, now))) {
      return this.postpone(receipt)
    }
    const view = summaryOf(receipt, circumstancesOf(receipts, this.node, receipt))
    const digest = digestOf(view)
    if (digest === told) return true
    receipt.toldAt = now
    return this.publish(receipt, { ...request, outcomeTopic: request.outcomeTopic }, JSON.stringify(view), digest)
  }

  private postpone(receipt: Receipt): false {
    this.receipts.reviewSoon(receipt)
    return false
  }

  private publish(
    receipt: Receipt,
    request: ReceiptRequest & { readonly outcomeTopic: string },
    payload: string,
    digest: string
  ): boolean {
    const { journal, ledger, log, ownerRates, scheduler: { now }, topics } = this.node
    const requester = requesterOf(request)
    const { mountpoint, sessionId, subject } = requester
    const reason = this.lockOutOf(requester, receipt)
    if (reason !== undefined) {
      const fields = { client_id: sessionId, user_name: subject.userName, topic: request.outcomeTopic, reason }
      log.about(sessionId, "warning", "outcome message dropped", fields, operatorForbids)
      receipt.telling = digest
      this.recordTold(receipt, digest)
      return true
    }
    // Most outcome messages find no line, and wait in none.
    const keyOf = () => JSON.stringify([sessionId, request.owner, request.by])
    const line = (this.lines.size > 0 ? this.lines.get(keyOf()) : undefined) ?? this.lineOf(requester)
    const correlationData = request.correlationData === undefined
      ? undefined
      : Buffer.from(request.correlationData, "base64")
    const message = Message.make({
      topic: topics.of(request.outcomeTopic),
      payload,
      qos: 1,
      retain: false,
      publisher: line.origin,
      properties: { contentType: "application/json", payloadFormatIndicator: 1, correlationData },
      now
    })
    const bytes = unmountedSize(mountpoint, message)
    ownerRates.charge(request.owner, 1, bytes, now)
    this.inLine.add(receipt)
    line.queue.push(message, (result) => {
      // Nobody waits for the commit of this message.
      result.wait.pace(journal)
      this.inLine.delete(receipt)
      if (line.queue.size === 0 && this.lines.size > 0) this.lines.delete(keyOf())
      if (result.denied?.sourceFailed === true) return
      if (result.reasonCode >= 0x80) this.reportRefusal(message, mountpoint, result)
      else if (subject.tenant !== undefined) ledger.traffic.received(subject.tenant, message.payloadLength, bytes)
      receipt.telling = digest
      result.wait.afterOtherNodes(() => this.recordTold(receipt, digest))
    })
    if (line.queue.size > 0) this.lines.set(keyOf(), line)
    return (receipt.telling ?? receipt.told) === digest || this.postpone(receipt)
  }

  /** The requester has named the real topic, so no rewrite rule applies. It gets the message in spite of No Local. */
  private lineOf({ mountpoint, sessionId, subject }: Requester): Line {
    const { counters, rewriter, scheduler } = this.node
    const { origin, source } = absentPublisher(this.node, subject, sessionId, mountpoint)
    const queue = new PublishQueue({ counters, publish: rewriter.direct, scheduler }, source, Infinity)
    return { origin: { ...origin, passesNoLocal: true }, queue }
  }

  /** Unlike a delayed message, an outcome message was never acknowledged. So each lost login is enough to stop it. */
  private lockOutOf({ sessionId, subject }: Requester, { publishedAt }: Receipt): string | undefined {
    const { leaks, removals, tenants } = this.node
    if (removals.endsClient(sessionId, subject.userName, publishedAt)) return "its user or tenant was removed"
    if (leaks.stolenCredentialOf(loginIn(subject)) !== undefined) return "its credential was revoked or has leaked"
    return (subject.tenant && refusalOfTenant(tenants, subject.tenant)) ??
      lockOutOf(this.node, subject, sessionId) ?? this.lostLoginOf(subject)
  }

  private lostLoginOf(subject: Subject): string | undefined {
    const { authentication, builtIn: { accounts, keys } } = this.node
    const { address = "", by, clientId, listener, owner, tenant, userName } = subject
    if (listener !== undefined) {
      // The name may be that of its certificate, which is not kept.
      const client = { ...subject, address, listener, certificateSubject: userName }
      const isAllowed = by !== "anonymous" || chainFor(authentication, listener).stillAllows(by, client)
      return isAllowed ? undefined : "it may not connect without a login any more"
    }
    const [, account, key] = /^http:(?:account (.+)|(\S+))$/s.exec(clientId) ?? []
    if (account !== undefined && accounts.find(account) === undefined) return "its account was deleted"
    const isOfKey = key !== undefined && (owner === `key ${key}` || tenant !== undefined)
    return isOfKey && keys.find(key) === undefined ? "its API key was deleted" : undefined
  }

  private reportRefusal({ publisher, topic }: Message, mountpoint: string, { denied, reasonCode }: PublishResult) {
    const reason = denied === undefined ? reasonName(reasonCode) : `denied by ${denied.by}`
    this.node.log.history.droppedFrom(publisher, unmountedTopic(mountpoint, topic), `an outcome: ${reason}`)
    this.receipts.reportRefusal(`an outcome message of ${shownClient(publisher)}: ${reason}`)
  }

  /** A restart loses a message that is on its way to another node. The node then publishes the outcome again. */
  private recordTold(receipt: Receipt, digest: string): void {
    if (receipt.telling !== digest) return
    receipt.told = digest
    receipt.telling = undefined
    if (this.receipts.all.get(receipt.id) !== receipt) return
    this.receipts.stored.save(receipt)
    this.node.journal.announce(false)
  }
}
