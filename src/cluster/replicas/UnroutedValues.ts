// Finds retained values that have reached this node's retainer, but not its subscribers. A value travels twice: as a
// change of the replica, and as a message to the nodes with subscribers. With QoS 0 the message is lost while the link
// is down or congested, or it passes older ones that wait in an outbox. Plain state of the RetainedReplica.
// When a topic has been quiet for a second, its last routed message is compared with its retained value. If they
// differ, the sessions send that value as they send one that they have dropped themselves.
import { fnvBasis } from "../../base/std/hash.ts"
import type { Retainer } from "../../broker/retain/Retainer.ts"
import type { Route } from "../../broker/router/Route.ts"
import type { Router } from "../../broker/router/Router.ts"
import type { Message } from "../../mqtt/Message.ts"

const quietMillis = 1_000
/** Further topics are not checked until some have become quiet. */
const maxTopics = 100_000
/** A fingerprint covers this many bytes at each end of a payload. */
const sampledBytes = 128

interface Watched {
  /** The subscribers when the value came. Later ones get it as a retained message. */
  routes: ReadonlyArray<Route>
  /** Set if the last change of the replica was a deletion. */
  deletion: Message | undefined
  /** The fingerprint and the time of the last message that the subscribers got. */
  routed: number | undefined
  routedAt: number
  isQuiet: boolean
}

const fingerprintOf = ({ buffer, end, payloadLength }: Message): number => {
  let hash = fnvBasis ^ payloadLength
  for (let index = 0; index < payloadLength; index++) {
    if (index === sampledBytes) index = Math.max(index, payloadLength - sampledBytes)
    hash = Math.imul(hash ^ (buffer[end - payloadLength + index] ?? 0), 0x01000193)
  }
  return hash
}

export class UnroutedValues {
  private readonly router: Pick<Router, "match">
  private readonly retainer: Pick<Retainer, "get">
  private readonly topics = new Map<string, Watched>()
  private checkedAt = 0

  constructor(router: Pick<Router, "match">, retainer: Pick<Retainer, "get">) {
    this.router = router
    this.retainer = retainer
  }

  /** The replica has taken a change of another node. */
  replicated(message: Message): void {
    const watched = this.watch(message)
    if (watched !== undefined) watched.deletion = message.payloadLength === 0 ? message : undefined
  }

  /** The subscribers of this node get a message with RETAIN. One of this node matters only beside one of another. */
  routed(message: Message, isForwarded: boolean): void {
    if (!isForwarded && (this.topics.size === 0 || !this.topics.has(message.topic))) return
    const watched = this.watch(message)
    if (watched === undefined) return
    watched.routed = fingerprintOf(message)
    watched.routedAt = message.receivedAt
  }

  private watch({ topic, topicName }: Message): Watched | undefined {
    const routes = this.router.match(topicName).forwardedRoutes
    let watched = this.topics.get(topic)
    if (watched === undefined) {
      if (routes.length === 0 || topicName.isSystem || this.topics.size >= maxTopics) return undefined
      this.topics.set(topic, watched = { routes, deletion: undefined, routed: undefined, routedAt: 0, isQuiet: false })
    }
    watched.routes = routes
    watched.isQuiet = false
    return watched
  }

  tick(now: number): void {
    if (this.topics.size === 0 || now - this.checkedAt < quietMillis) return
    this.checkedAt = now
    for (const [topic, watched] of this.topics) {
      if (watched.isQuiet) {
        this.topics.delete(topic)
        this.check(topic, watched)
      }
      watched.isQuiet = true
    }
  }

  private check(topic: string, { deletion, routed, routedAt, routes }: Watched): void {
    const value = this.retainer.get(topic) ?? deletion
    // If the routed message is the later one, its change has not come yet, or a limit has refused it.
    if (value === undefined || fingerprintOf(value) === routed || value.receivedAt < routedAt) return
    // With QoS 1 and 2, the message is still on its way.
    for (const { qos, subscriber } of routes) {
      if (qos === 0 || value.qos === 0) subscriber.mayMiss?.(value, 0, "unrouted")
    }
  }
}
