// Publishes a message when a client connects or disconnects: `clients/<client id>/connected` and `…/disconnected` below
// the node's prefix. The JSON has the fields of the original emqttd and those that EMQX 5 has added. The client's
// connection only queues a task, so a defect here does not affect the connection. Without a subscription
// or a plugin for `$SYS` this does nothing. The event of a tenant's client is published twice: for the operator below
// `tenants/<name>/` of the node's prefix, and for the tenant under its own `$SYS`.
import { Buffer } from "node:buffer"
import type { Scheduler } from "../../base/otp/Scheduler.ts"
import { withoutPort } from "../../base/platform/hostPort.ts"
import { tenantMountpoint, tenantNameOf } from "../../config/tenantNames.ts"
import { Message } from "../../mqtt/Message.ts"
import type { QoS } from "../../mqtt/Packet.ts"
import { levelsOf, validateTopicName } from "../../mqtt/Topic.ts"
import { TopicName } from "../../mqtt/TopicTable.ts"
import type { Presence, PresentClient, PresentTerms } from "../connection/ConnectionServices.ts"
import { PublishQueue, type PublishQueueParts } from "../publish/PublishQueue.ts"
import { brokerSource, type Source } from "../publish/Source.ts"
import type { Router } from "../router/Router.ts"

export interface ClientPresenceOptions extends PublishQueueParts {
  readonly router: Router
  /** `$SYS/brokers/<node>/` */
  readonly prefix: string
  readonly qos: QoS
  readonly scheduler: Scheduler
}

/** How many of these messages may wait for a step of `publish`. */
const queueCapacity = 1_000

export class ClientPresence implements Presence {
  private readonly options: ClientPresenceOptions
  private readonly queue: PublishQueue
  /** Plugins see only the operator's copy of an event. */
  private readonly ofTenants: PublishQueue

  constructor(options: ClientPresenceOptions) {
    this.options = options
    this.queue = new PublishQueue(options, brokerSource, queueCapacity)
    const { publish } = options
    const pastPlugins = Object.assign((message: Message, source: Source) => publish(message, source, message), {
      hooks: publish.hooks
    })
    this.ofTenants = new PublishQueue({ ...options, publish: pastPlugins }, brokerSource, queueCapacity)
  }

  get isWanted(): boolean {
    const { publish, router } = this.options
    return router.wantsSystem || publish.hooks.messages?.wantsSystem === true
  }

  connected(client: PresentClient, terms: PresentTerms): void {
    this.leave(client, "connected", (now) => connectedJson(client, terms, now))
  }

  disconnected(client: PresentClient, reason: string): void {
    this.leave(client, "disconnected", (now) => disconnectedJson(client, reason, now))
  }

  private leave({ clientId, tenant }: PresentClient, event: string, payload: (now: number) => string): void {
    const { prefix, scheduler } = this.options
    const at = scheduler.now
    const say = (below: string, queue = this.queue) =>
      this.say(queue, presenceTopic(below, clientId, event), at, payload)
    scheduler.enqueue({
      run: () => {
        if (tenant === undefined) return say(prefix)
        const mountpoint = tenantMountpoint(tenantNameOf(tenant))
        if (this.isWanted) say(prefix + mountpoint)
        say(mountpoint + prefix, this.ofTenants)
      }
    })
  }

  private say(queue: PublishQueue, topic: string | undefined, now: number, payload: (now: number) => string): void {
    const { publish, qos, router } = this.options
    if (topic === undefined) return
    // This topic is rarely used again, so it stays out of the table of known topics.
    const name = new TopicName(topic, levelsOf(topic))
    if (!router.concerns(name) && (queue === this.ofTenants || publish.hooks.messages?.wants(name) !== true)) return
    queue.push(Message.make({
      topic: name,
      payload: Buffer.from(payload(this.options.scheduler.clock.toSystemTime(now))),
      qos,
      retain: false,
      publisher: "",
      properties: null,
      now
    }))
  }
}

/** Writes wildcards in a client id as in a URL. Slashes stay. */
export const withoutWildcards = (clientId: string): string =>
  /[+#]/.test(clientId) ? clientId.replaceAll("+", "%2B").replaceAll("#", "%23") : clientId

/** Returns undefined if the topic would be too long. */
export const presenceTopic = (prefix: string, clientId: string, event: string): string | undefined => {
  const topic = `${prefix}clients/${withoutWildcards(clientId)}/${event}`
  return validateTopicName(topic) ? topic : undefined
}

const whoItIs = ({ clientId, remoteAddress, tenant, userName }: PresentClient) => ({
  clientid: clientId,
  ...tenant && { tenant: tenantNameOf(tenant) },
  username: userName ?? null,
  ipaddress: withoutPort(remoteAddress)
})

export const connectedJson = (client: PresentClient, terms: PresentTerms, now: number): string =>
  JSON.stringify({
    ...whoItIs(client),
    // A field of the original emqttd: whether the session is kept.
    session: !terms.cleanStart,
    protocol: client.version,
    connack: 0,
    ts: Math.floor(now / 1000),
    clean_start: terms.cleanStart,
    keepalive: terms.keepAliveSeconds,
    expiry_interval: Number.isFinite(terms.expiryMillis) ? Math.floor(terms.expiryMillis / 1000) : 0xffff_ffff,
    proto_name: client.version === 3 ? "MQIsdp" : "MQTT",
    proto_ver: client.version,
    connected_at: now
  })

export const disconnectedJson = (client: PresentClient, reason: string, now: number): string =>
  JSON.stringify({
    ...whoItIs(client),
    reason,
    ts: Math.floor(now / 1000),
    proto_ver: client.version,
    disconnected_at: now
  })
