// Gives events to the message rules that select them. Only alerts and the sessions of clients have events. Messages that rules
// have published cause none, because a rule would otherwise feed itself.
import { withoutPort } from "../../base/platform/hostPort.ts"
import { isOfClient, kindOf, sessionIdOf, shownId, shownTenant } from "../../config/sessionIds.ts"
import { alarmOf } from "../../metrics/alarmOf.ts"
import type { AlertRow } from "../../metrics/AlertRow.ts"
import type { ConnectTerms, FollowedClientInfo, Observer } from "../../metrics/Observers.ts"
import type { Message } from "../../mqtt/Message.ts"
import { connectFields } from "./MessageColumns.ts"
import type { RuleRunner } from "./RuleRunner.ts"
import type { EventName } from "./sources.ts"
import { type Columns, columnsOf, JsonMemo } from "./sql/Scope.ts"
import { type Value, type ValueMap } from "./sql/Value.ts"

export interface RuleEventsParts {
  readonly wanted: ReadonlySet<EventName>
  readonly node: string
  readonly runner: RuleRunner
  /** False while a member of the cluster cannot read the event id of a message. */
  readonly mayName: () => boolean
  /** `username`, `peerhost` and `connected_at`, as far as the session of this client knows them. */
  readonly infoOf: (sessionId: string) => ValueMap
  readonly tell: (event: EventName, columns: Columns, json: JsonMemo) => void
}

const messageEvents = ["message_delivered", "message_acked", "message_dropped", "delivery_dropped"] as const

export class RuleEvents implements Observer {
  private readonly parts: RuleEventsParts
  private readonly isAboutMessages: boolean

  constructor(parts: RuleEventsParts) {
    this.parts = parts
    this.isAboutMessages = messageEvents.some((event) => parts.wanted.has(event))
  }

  private tell(event: EventName, sessionId: string, fields: () => ValueMap): void {
    const { node, tell, wanted } = this.parts
    if (!wanted.has(event) || !isOfClient(sessionId)) return
    const common = {
      event: event.replace("_", "."),
      clientid: shownId(sessionId),
      ...shownTenant(sessionId),
      timestamp: Date.now(),
      node
    }
    tell(event, columnsOf({ ...common, ...this.parts.infoOf(sessionId), ...fields() }), new JsonMemo())
  }

  private about(event: EventName, sessionId: string, message: Message, reason?: string): void {
    if (!this.parts.wanted.has(event) || kindOf(message.publisher) === "rule") return
    // A message without a receiver is about its publisher, which may be a bridge. The columns have its identity.
    const hasReceiver = event !== "message_dropped"
    if (hasReceiver && !isOfClient(sessionId)) return
    // All deliveries of a message share its parsed payload.
    const { columns, json } = this.parts.runner.readingOf(message)
    const [{ tenant }, { tenant: from_tenant }] = [
      shownTenant(sessionId),
      shownTenant(message.publisher)
    ]
    const own: { readonly [name: string]: Value } = {
      event: event.replace("_", "."),
      clientid: shownId(sessionId),
      ...(hasReceiver ? this.parts.infoOf(sessionId) : {}),
      // Sinks drop a result whose `id` they know. So each event has its own, and names its message here.
      message_id: message.eventId ?? null,
      from_clientid: shownId(message.publisher),
      ...from_tenant && { from_tenant },
      ...tenant && { tenant },
      from_username: columns.get("username") ?? null,
      timestamp: Date.now(),
      ...(reason === undefined ? {} : { reason })
    }
    // The column `tenant` of the message is that of its publisher.
    const names = [...new Set([...columns.names.filter((name) => name !== "tenant"), ...Object.keys(own)])]
    const get = (name: string) => name === "tenant" || Object.hasOwn(own, name) ? own[name] : columns.get(name)
    this.parts.tell(event, { names, get, decode: () => columns.decode?.() }, json)
  }

  /** `activated_at` and `deactivated_at` are in microseconds, as in EMQX. */
  alertChanged(row: AlertRow): void {
    const { node, tell, wanted } = this.parts
    const event = row.ended_at === null ? "alarm_activated" : "alarm_deactivated"
    if (!wanted.has(event)) return
    const common = { event: event.replace("_", "."), timestamp: Date.now(), node, activated_at: row.started_at * 1000 }
    const end = row.ended_at === null ? {} : { deactivated_at: row.ended_at * 1000 }
    tell(event, columnsOf({ ...common, ...alarmOf(row), ...end }), new JsonMemo())
  }

  connected(client: FollowedClientInfo, terms: ConnectTerms): void {
    this.tell("client_connected", sessionIdOf(client.clientId, client.tenant), () => ({
      ...infoOf(client),
      is_bridge: terms.connect.bridge,
      mountpoint: terms.mountpoint === "" ? null : terms.mountpoint,
      receive_maximum: terms.connect.receiveMaximum,
      conn_props: connectFields(terms.connect),
      clean_start: terms.cleanStart,
      keepalive: terms.keepAliveSeconds,
      expiry_interval: terms.expiryMillis === Infinity ? 0xffff_ffff : Math.round(terms.expiryMillis / 1000)
    }))
  }

  disconnected(client: FollowedClientInfo, reason: string): void {
    this.tell("client_disconnected", sessionIdOf(client.clientId, client.tenant), () => ({
      ...infoOf(client),
      reason,
      disconnected_at: client.at
    }))
  }

  subscribed(sessionId: string, topic: string, qos: number): void {
    this.tell("session_subscribed", sessionId, () => ({ topic, qos }))
  }

  unsubscribed(sessionId: string, topic: string): void {
    this.tell("session_unsubscribed", sessionId, () => ({ topic }))
  }

  /** Called before any session or other node has the message. */
  messageAccepted(message: Message): void {
    if (this.isAboutMessages && this.parts.mayName()) message.eventId ??= this.parts.runner.readingOf(message).id
  }

  delivered(sessionId: string, message: Message): void {
    this.about("message_delivered", sessionId, message)
  }

  acknowledged(sessionId: string, message: Message): void {
    this.about("message_acked", sessionId, message)
  }

  deliveryDropped(sessionId: string, message: Message, reason: string): void {
    this.about("delivery_dropped", sessionId, message, reason)
  }

  withoutReceiver(message: Message): void {
    this.about("message_dropped", message.publisher, message, "no_subscribers")
  }
}

const infoOf = (
  { at, connectedAt, listenerAddress, remoteAddress, userName, version }: FollowedClientInfo
): ValueMap => ({
  timestamp: at,
  connected_at: connectedAt,
  username: userName ?? null,
  peername: remoteAddress,
  sockname: listenerAddress,
  peerhost: withoutPort(remoteAddress),
  proto_name: version === 3 ? "MQIsdp" : "MQTT",
  proto_ver: version
})
