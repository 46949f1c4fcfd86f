// Gives events to the rules that select them. Events of the rules' own sessions are left out, because a rule would
// otherwise feed itself.
import type { EventFollower, FollowedClientFacts } from "../metrics/EventFollower.ts"
import type { Message } from "../mqtt/Message.ts"
import type { EventName } from "./eventSources.ts"
import { type Columns, columnsOf } from "./sql/Scope.ts"
import { type Value, type ValueMap } from "./sql/Value.ts"

export interface RuleEventsParts {
  readonly wanted: ReadonlySet<EventName>
  readonly node: string
  /** The fields of a message, as rules on topics get them. */
  readonly columnsOf: (message: Message) => Columns
  readonly isRuleSession: (clientId: string) => boolean
  /** `username`, `peerhost` and `connected_at`, as far as the session of this client knows them. */
  readonly factsOf: (clientId: string) => ValueMap
  readonly tell: (event: EventName, columns: Columns) => void
}

const isRepublished = ({ publisher }: Message): boolean => publisher.startsWith("rule:")

const hostOf = (peer: string): string => peer.slice(0, peer.lastIndexOf(":"))

export class RuleEvents implements EventFollower {
  private readonly parts: RuleEventsParts

  constructor(parts: RuleEventsParts) {
    this.parts = parts
  }

  private tell(event: EventName, clientId: string, fields: () => ValueMap): void {
    const { isRuleSession, node, tell, wanted } = this.parts
    if (!wanted.has(event) || isRuleSession(clientId)) return
    tell(
      event,
      columnsOf({
        event: event.replace("_", "."),
        clientid: clientId,
        timestamp: Date.now(),
        node,
        ...this.parts.factsOf(clientId),
        ...fields()
      })
    )
  }

  private about(event: EventName, clientId: string, message: Message, reason?: string): void {
    if (!this.parts.wanted.has(event) || this.parts.isRuleSession(clientId) || isRepublished(message)) return
    const columns = this.parts.columnsOf(message)
    const own: { readonly [name: string]: Value } = {
      event: event.replace("_", "."),
      clientid: clientId,
      // A message without a receiver is about its publisher, whose identity is in the columns.
      ...(event === "message_dropped" ? {} : this.parts.factsOf(clientId)),
      from_clientid: message.publisher,
      from_username: columns.get("username") ?? null,
      timestamp: Date.now(),
      ...(reason === undefined ? {} : { reason })
    }
    const names = [...new Set([...columns.names, ...Object.keys(own)])]
    this.parts.tell(event, { names, get: (name) => Object.hasOwn(own, name) ? own[name] : columns.get(name) })
  }

  connected(client: FollowedClientFacts, terms: Parameters<EventFollower["connected"]>[1]): void {
    this.tell("client_connected", client.clientId, () => ({
      ...factsOf(client),
      clean_start: terms.cleanStart,
      keepalive: terms.keepAliveSeconds,
      expiry_interval: terms.expiryMillis === Infinity ? 0xffff_ffff : Math.round(terms.expiryMillis / 1000),
      connected_at: Date.now()
    }))
  }

  disconnected(client: FollowedClientFacts, reason: string): void {
    this.tell("client_disconnected", client.clientId, () => ({
      ...factsOf(client),
      reason,
      disconnected_at: Date.now()
    }))
  }

  subscribed(clientId: string, topic: string, qos: number): void {
    this.tell("session_subscribed", clientId, () => ({ topic, qos }))
  }

  unsubscribed(clientId: string, topic: string): void {
    this.tell("session_unsubscribed", clientId, () => ({ topic }))
  }

  delivered(clientId: string, message: Message): void {
    this.about("message_delivered", clientId, message)
  }

  acknowledged(clientId: string, message: Message): void {
    this.about("message_acked", clientId, message)
  }

  deliveryDropped(clientId: string, message: Message, reason: string): void {
    this.about("delivery_dropped", clientId, message, reason)
  }

  withoutReceiver(message: Message): void {
    this.about("message_dropped", message.publisher, message, "no_subscribers")
  }
}

const factsOf = ({ listenerAddress, peer, userName, version }: FollowedClientFacts): ValueMap => ({
  username: userName ?? null,
  peername: peer,
  sockname: listenerAddress,
  peerhost: hostOf(peer),
  proto_name: version === 3 ? "MQIsdp" : "MQTT",
  proto_ver: version
})
