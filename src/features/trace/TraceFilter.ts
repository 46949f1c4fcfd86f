// Says which clients or messages a live trace follows. The filter compares bytes without decoding them, because a trace
// of topics has to check the messages of all clients.
import { Buffer } from "node:buffer"
import { isWithin, networkOf, type Networks } from "../../base/platform/network.ts"
import { shownId, shownTenant } from "../../config/sessionIds.ts"
import type { FollowedClient } from "../../metrics/Observers.ts"
import { matches, validateTopicFilter } from "../../mqtt/Topic.ts"

export const traceSubjects = ["client", "topic", "address"] as const
export type TraceSubject = typeof traceSubjects[number]

export class TraceFilter {
  readonly subject: TraceSubject
  readonly value: string
  /** The name of the tenant whose client it follows. Undefined: a client of the operator. */
  private readonly tenant: string | undefined
  private readonly networks: Networks
  /** The bytes with which every matching topic begins. */
  private readonly begin: Buffer

  private constructor(subject: TraceSubject, value: string, networks: Networks, tenant?: string) {
    this.tenant = tenant
    this.subject = subject
    this.value = value
    this.networks = networks
    this.begin = Buffer.from(value.split(/\/?[+#]/, 1)[0] ?? "")
  }

  /** Returns undefined if the value is not a client id, a topic filter or a network. */
  static of(subject: TraceSubject, value: string, tenant?: string): TraceFilter | undefined {
    if (value === "" || (subject === "topic" && !validateTopicFilter(value))) return undefined
    if (subject !== "address") return new TraceFilter(subject, value, [], tenant)
    const network = networkOf(value)
    return network === undefined ? undefined : new TraceFilter(subject, value, [network])
  }

  /** `isUnverified`: the client has not logged in, so it may be of any tenant. */
  followsClient(sessionId: string, address: string, isUnverified: boolean): boolean {
    if (this.subject === "client") {
      const { tenant } = shownTenant(sessionId)
      return shownId(sessionId) === this.value && (tenant === this.tenant || (isUnverified && tenant === undefined))
    }
    return this.subject === "address" && isWithin(this.networks, address)
  }

  followsTopic(topic: string): boolean {
    return this.subject === "topic" && matches(this.value, topic)
  }

  /** `at` is the offset of the topic name in a PUBLISH, with its length. */
  followsPublish(client: FollowedClient, buffer: Buffer, at: number, alias: () => string | undefined): boolean {
    const length = buffer.readUInt16BE(at)
    const { begin } = this
    if (length === 0) return this.followsTopic(client.mountpoint + (alias() ?? ""))
    if (client.mountpoint === "") {
      if (length < begin.length || buffer.compare(begin, 0, begin.length, at + 2, at + 2 + begin.length) !== 0) {
        return false
      }
    }
    return this.followsTopic(client.mountpoint + buffer.toString("utf8", at + 2, at + 2 + length))
  }
}
