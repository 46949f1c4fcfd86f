// The Will Message of one session. It is kept while the client is connected. If the connection ends without a
// DISCONNECT 0x00, it is published after the Will Delay Interval, or earlier if the session ends first. Plain state of
// one Session. A will is published at most once, and never after it was cancelled.
import { type Leaks, loginIn } from "../../access/leaks/Leaks.ts"
import { type Decision, type Subject, unmountedTopic } from "../../access/rules/Rule.ts"
import { lostByFailure, operatorForbids } from "../../metrics/generalAlerts.ts"
import { Message } from "../../mqtt/Message.ts"
import type { Will } from "../../mqtt/Packet.ts"
import { Shape } from "../../mqtt/publishLayout.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { SessionRow } from "../../store/Engine.ts"
import type { Journal } from "../../store/Journal.ts"
import { contentOf, readableMessage } from "../../store/storedMessage.ts"
import { absentPublisher } from "../publish/absentPublisher.ts"
import { PublishQueue } from "../publish/PublishQueue.ts"
import { storedNode, storedSubject, subjectOfSession, subjectText, withNode } from "../publish/storedSubject.ts"
import { type SessionUser, userColumns } from "./DurableState.ts"
import type { WillOrigin } from "./move/RemoteSessions.ts"
import type { SessionServices } from "./SessionServices.ts"

/**
 * Returns the shape of a packet from `Message.make`. The shape omits the expiry, because the expiry of a will starts
 * only when the will is published.
 */
const willShape = (packet: Uint8Array): number => Shape.Version5 | ((packet[0] ?? 0) & (Shape.QoS | Shape.Retain))

/** After a crash of the broker, its clients have this long to return before their wills are published, in ms. */
const returnMillis = 3_000

const noOrigin: WillOrigin = { token: 0, node: undefined }

export class LastWill {
  /** The will. Undefined after it was published. */
  private will: Will | undefined
  /** The time at which the will has to be published, in ms. Infinity: there is none. */
  dueAt = Infinity
  /** True while the connection reads no packets, because the backup node may not have this will yet. */
  awaitsCopy = false

  /** The credential for whose loss the broker has disconnected the client, such as a withdrawn signing key. */
  lostCredential: string | undefined = undefined

  private packet: Uint8Array | undefined

  /** A new token replaces it. */
  subject: Subject | undefined

  private readonly mountpoint: string

  /** Only a cluster reads it. */
  readonly origin: WillOrigin

  /**
   * `subject` is the client of the will, for the access rules. Undefined: only the client id is known. The topic
   * contains the mount point.
   */
  constructor(will: Will, subject: Subject | undefined, mountpoint: string, origin = noOrigin) {
    this.origin = origin
    this.will = will
    this.subject = subject
    this.mountpoint = mountpoint
  }

  /**
   * Restores a will from the store, with its former deadline. Returns null if its bytes are not a valid message. Then
   * the log says so. `from` is the node that has sent the row, if it is not from this node's store.
   */
  static restore(
    row: NonNullable<SessionRow["will"]>,
    { clientId, token = 0 }: Pick<SessionRow, "clientId" | "token">,
    services: Pick<SessionServices, "log" | "topics">,
    from?: string
  ): LastWill | null {
    const content = { packet: row.packet, shape: willShape(row.packet), publisher: "", receivedAt: 0, expiresAt: 0 }
    const message = readableMessage(
      content,
      services.topics,
      (reason) =>
        services.log.error(
          "store: a will cannot be read and will not be published",
          { client_id: clientId, reason },
          lostByFailure
        )
    )
    if (message === undefined) return null
    const { payload, properties, qos, retain, topic } = message
    const { mountpoint, subject } = storedSubject(row.by ?? "", clientId)
    const node = storedNode(row.by ?? "") ?? from
    const will = new LastWill(
      { topic, payload, qos, retain, properties, delayIntervalSeconds: row.delaySeconds },
      subject,
      mountpoint,
      token === 0 && node === undefined ? noOrigin : { token, node, isRestored: true }
    )
    will.packet = row.packet
    will.dueAt = row.dueAt
    return will
  }

  /** Undefined after the will was published. */
  get content(): Will | undefined {
    return this.will
  }

  /** Returns the row for the store, or null after the will was published. */
  row(clientId: string): SessionRow["will"] {
    const { dueAt, will } = this
    if (will === undefined) return null
    const { payload, properties, qos, retain, topic } = will
    this.packet ??=
      contentOf(Message.make({ topic, payload, qos, retain, properties, publisher: clientId, now: 0 })).packet
    const by = withNode(subjectText(this.subject, this.mountpoint, will), this.origin.node)
    const row = { packet: this.packet, delaySeconds: will.delayIntervalSeconds, dueAt }
    return by === "" ? row : { ...row, by }
  }

  /** The time from the end of the connection to the will. `expiryMillis` says how long the session stays. */
  delayMillis({ settings }: Pick<SessionServices, "settings">, expiryMillis: number): number {
    return Math.min((this.will?.delayIntervalSeconds ?? 0) * 1000, settings.will.maxDelayMillis, expiryMillis)
  }

  /** Sets the deadline of a will whose connection ended at `at`. It does not publish the will. */
  armAt(at: number, expiryMillis: number, services: Pick<SessionServices, "settings">): void {
    this.dueAt = at + this.delayMillis(services, expiryMillis)
  }

  /**
   * The broker has crashed, and the client may connect again soon. Returns the time until which its session has to wait
   * for the client.
   */
  awaitReturn(now: number): number {
    this.dueAt = Math.max(this.dueAt, now + returnMillis)
    return now + returnMillis
  }

  /**
   * The connection has ended without DISCONNECT 0x00. `expiryMillis` says how long the session stays. With 0 the will
   * is published at once.
   */
  arm(services: SessionServices, clientId: string, now: number, expiryMillis: number): void {
    if (this.will === undefined) return
    const delay = this.delayMillis(services, expiryMillis)
    if (delay <= 0) this.publish(services, clientId)
    else this.dueAt = now + delay
  }

  stolenCredential(leaks: Leaks): string | undefined {
    return (this.subject && leaks.stolenCredentialOf(loginIn(this.subject))) ?? this.lostCredential
  }

  /** Returns true, and reports it, if the caller has to drop the will. */
  stopIfStolen(services: SessionServices, clientId: string, will = this.will): boolean {
    const credential = this.stolenCredential(services.leaks)
    if (will === undefined || credential === undefined) return false
    services.leaks.countStopped(credential, "wills")
    this.published(services, { publisher: clientId, topic: will.topic }, { by: "a revoked or leaked credential" })
    return true
  }

  publish(services: SessionServices, clientId: string): void {
    const will = this.will
    if (will === undefined) return
    this.will = undefined
    this.dueAt = Infinity
    if (services.removals.endsClient(clientId, this.subject?.userName) || this.stopIfStolen(services, clientId, will)) {
      return
    }
    const subject = this.subject ?? subjectOfSession(clientId)
    const { origin, source } = absentPublisher(services, subject, clientId, this.mountpoint)
    const message = Message.make({
      topic: services.topics.of(will.topic),
      payload: will.payload,
      qos: will.qos,
      retain: will.retain, // [MQTT-3.1.2-16] [MQTT-3.1.2-17] [MQTT5-3.1.2-14] [MQTT5-3.1.2-15]
      publisher: origin,
      properties: will.properties,
      now: services.scheduler.now
    })
    if (services.rules.lock !== undefined) return this.published(services, message, services.rules.lock)
    // The session may be over before the access rules have responded.
    const publish = () =>
      new PublishQueue(services, source, 1).push(message, ({ denied, reasonCode }) => {
        if (reasonCode !== ReasonCode.UnspecifiedError) this.published(services, message, denied)
      })
    const { reconciler } = services.cluster
    if (reconciler === null) publish()
    // A node that was away may learn of a leak while the will waits.
    else reconciler.passWill(message, this.origin, () => this.stopIfStolen(services, clientId, will) || publish())
  }

  private published(
    { counters, log }: Pick<SessionServices, "counters" | "log">,
    { publisher, topic }: Pick<Message, "publisher" | "topic">,
    denied: Pick<Decision, "by"> | undefined
  ): void {
    const shown = unmountedTopic(this.mountpoint, topic)
    if (denied === undefined) {
      counters.wills_published_total++
      log.history.record(publisher, { event: "will_published", topic: shown })
      return
    }
    counters.wills_denied_total++
    log.warning(
      "will denied",
      { client_id: publisher, user_name: this.subject?.userName, topic, by: denied.by },
      operatorForbids
    )
    log.history.record(publisher, { event: "will_denied", topic: shown, by: denied.by })
  }
}

/**
 * Keeps the will of a client in the store in case the broker crashes. Only sessions that end with their connection need
 * this. The will is stored as the row of a session without other data. So a starting broker handles it like any other
 * session that has lost its client. The client waits for the store only with a shared database. A CONNECT adds one row
 * to the next batch, which follows within 100 ms.
 * The row is deleted with the session.
 */
export class KeptWill {
  private readonly journal: Journal
  private readonly session: number
  /** The batch that has the row. */
  private readonly batch: number

  private constructor(journal: Journal) {
    this.journal = journal
    this.session = journal.nextSession()
    this.batch = journal.batch
  }

  /** Returns null if there is no will or no store. */
  static of(
    { journal, zone }: Pick<SessionServices, "journal" | "zone">,
    { clientId, owner, userName }: SessionUser & { readonly clientId: string },
    lastWill: LastWill | null
  ): KeptWill | null {
    const will = journal.enabled ? lastWill?.row(clientId) ?? null : null
    if (will === null) return null
    const kept = new KeptWill(journal)
    const ends = { expiresAt: Infinity, expiryMillis: 0, connected: true }
    journal.sessionLazily({
      session: kept.session,
      clientId,
      will,
      zone,
      token: lastWill?.origin.token ?? 0,
      ...ends,
      ...userColumns({ owner, userName })
    })
    return kept
  }

  forget(): void {
    this.journal.sessionLeft(this.session, this.batch)
  }
}
