// The devices that the broker knows only from messages: sensors behind gateways, and the gateways themselves. Their
// reports stand in the table of watched topics, which bounds, stores and replicates them. Plain code.
// Invariant: a retained message or a node's own conclusion never outranks a later message on another node.
import type { Work } from "../../../base/otp/inSlices.ts"
import { getOrInsert } from "../../../base/std/collections.ts"
import { isOfClient, isReservedClientId } from "../../../config/sessionIds.ts"
import { nodeName, type Parts } from "../../../manage/server/NodeParts.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { Will } from "../../../mqtt/Packet.ts"
import { listsSensors, type WatchSettings } from "../settings/watches.ts"
import type { Cause } from "../state/causes.ts"
import { joinDrops } from "../state/flapping.ts"
import { nameOfKey, sensorKey } from "../watches/keys.ts"
import type { CompileCondition, OnUnreadable } from "../watches/values/MessageCondition.ts"
import type { WatchedTopics } from "../watches/WatchedTopics.ts"
import { availabilityReader } from "./availability.ts"
import type { Change, Reader, Reports } from "./Reader.ts"
import type { Report } from "./Report.ts"
import { Sensor } from "./Sensor.ts"
import { sparkplugReader } from "./sparkplug.ts"
import { zigbee2mqttReader } from "./zigbee2mqtt.ts"

type Needs = Parts<"clusteredNode" | "currentSettings" | "retainer" | "scheduler" | "sessions" | "startedAt">

const presets = { zigbee2mqtt: zigbee2mqttReader, sparkplug: sparkplugReader }

const readersOf = (watch: WatchSettings, compile: CompileCondition): ReadonlyArray<Reader> => {
  const { preset, topics } = watch
  if (preset === "none") return [availabilityReader(watch, compile)]
  return topics.map((filter) => presets[preset](filter.slice(0, -1), watch))
}

const wentOffline = ({ drops = 0, drops_since = 0, gateway, offline_at }: Report, now: number): Partial<Report> => {
  const series = joinDrops({ drops: 1, drops_since: 0, disconnected_at: now }, {
    drops,
    drops_since,
    disconnected_at: offline_at
  })
  const cause: Cause = gateway === undefined ? "announced_offline" : "reported_offline"
  return { cause, drops: series.drops, drops_since: series.drops_since, offline_at: now }
}

export class Sensors implements Reports {
  readonly onUnreadable: OnUnreadable
  private readonly topics: WatchedTopics
  private readonly node: Needs
  /** By name: since when this node misses the node of a gateway. */
  private readonly lostAt = new Map<string, number>()
  private readers: ReadonlyArray<Reader> = []
  /** By gateway: the sensors of a list that it has sent since the last scan. */
  private readonly lists = new Map<string, ReadonlySet<string>>()
  /** The publisher of the message that is being read. Undefined for a retained one. */
  private publisher: string | undefined
  /** The retained message that is being read. */
  private retained: Message | undefined

  constructor(topics: WatchedTopics, node: Needs, onUnreadable: OnUnreadable) {
    this.onUnreadable = onUnreadable
    this.topics = topics
    this.node = node
  }

  get isUsed(): boolean {
    return this.readers.length > 0
  }

  /** The first node by name lists and reports the sensors for all. */
  get isListing(): boolean {
    return [...this.node.clusteredNode?.links.peers.keys() ?? []].every((name) => nodeName(this.node) < name)
  }

  configure(watches: ReadonlyArray<WatchSettings>, compile: CompileCondition): void {
    this.readers = watches.filter(listsSensors).flatMap((watch) => readersOf(watch, compile))
  }

  /** On the packet path. */
  count(message: Message): void {
    this.publisher = message.publisher
    for (const reader of this.readers) reader.read(message, this)
    this.publisher = undefined
  }

  *seed(): Work<void> {
    for (const reader of this.readers) {
      for (const filter of reader.retained) {
        for (const cursor = this.node.retainer.cursor(filter); !cursor.done; yield 10) {
          this.retained = cursor.next(20) || undefined
          if (this.retained !== undefined) reader.read(this.retained, this)
          this.retained = undefined
        }
      }
    }
  }

  willOf({ publisher, receivedAt }: Message): Will | undefined {
    const session = this.node.sessions.get(publisher)
    return (session?.client?.connectedAt ?? Infinity) <= receivedAt ? session?.lastWill?.content : undefined
  }

  /** A retained message may be older than a message without RETAIN, or be the will of a client that has returned. */
  private unlessOutdated(change: Change, former: Report | undefined): Change {
    const { node: { scheduler, sessions }, retained } = this
    if (retained === undefined) return change
    const { is_online, stamp: _, ...rest } = change
    if ((former?.order ?? 0) >= Math.floor(scheduler.clock.toSystemTime(retained.receivedAt))) return rest
    const session = is_online === false ? sessions.get(retained.publisher) : undefined
    const hasReturned = (session?.client?.connectedAt ?? -Infinity) >= retained.receivedAt &&
      session?.lastWill?.content?.topic === retained.topic
    return hasReturned ? { ...change, is_online: true } : change
  }

  get(id: string): Report | undefined {
    return this.isUsed ? this.topics.all.get(sensorKey(id))?.report : undefined
  }

  covering(id: string): ReadonlyArray<WatchSettings> {
    return this.get(id) === undefined ? [] : this.topics.covering(sensorKey(id)).map(({ settings }) => settings)
  }

  find(id: string): Sensor | undefined {
    const report = this.get(id)
    return report && new Sensor(id, report, this.outageOf(report))
  }

  *all(): Iterable<Sensor> {
    for (const [id, report] of this.reports()) yield new Sensor(id, report, this.outageOf(report))
  }

  private outageOf(report: Report): Sensor["unreachable"] {
    const { clusteredNode, scheduler } = this.node
    const gateway = report.gateway === undefined ? undefined : this.get(report.gateway)
    if (gateway?.is_online === false) return { cause: "gateway_down", since: gateway.offline_at }
    const { node } = gateway ?? report
    if (node === undefined || node === nodeName(this.node) || clusteredNode?.links.peers.has(node)) return undefined
    const since = getOrInsert(this.lostAt, node, () => scheduler.now)
    return { cause: gateway === undefined ? "node_down" : "gateway_down", since }
  }

  private *reports(): Iterable<readonly [id: string, report: Report]> {
    if (!this.isUsed) return
    for (const { report, topic } of this.topics.all.values()) if (report !== undefined) yield [nameOfKey(topic), report]
  }

  put(id: string, change: Change): void {
    const { publisher, node: { scheduler: { clock, now } } } = this
    const key = sensorKey(id)
    const row = this.topics.all.get(key)
    const { isHeard = false, isPublisher = false, ...fields } = this.unlessOutdated(change, row?.report)
    const isLive = publisher !== undefined
    if (isReservedClientId(id) || (!isLive && row !== undefined && (isPublisher || row.report === undefined))) return
    const former: Report = row?.report ??
      { at: now, order: 0, first_at: now, message_at: 0, is_online: true, online_at: now, offline_at: 0 }
    const { is_online = former.is_online } = fields
    const lost = isPublisher && former.is_online ? this.outageOf(former) : undefined
    this.topics.report(key, {
      ...former,
      ...is_online !== former.is_online &&
        (is_online ? { online_at: now } : wentOffline({ ...former, ...fields }, now)),
      ...lost && { cause: lost.cause, offline_at: lost.since, online_at: now },
      ...fields,
      at: now,
      ...isLive && { order: Math.max(former.order + 1, Math.round(clock.toSystemTime(now))) },
      ...isLive && isHeard && { message_at: now },
      ...isLive && isPublisher && { node: publisher !== "" && isOfClient(publisher) ? nodeName(this.node) : undefined }
    })
  }

  forget(id: string): void {
    if (this.get(id) !== undefined) this.topics.forget(sensorKey(id))
  }

  /** The sensors of a removed gateway go with the next scan. */
  remove(id: string): void {
    if (this.get(id) !== undefined) this.lists.set(id, new Set())
    this.forget(id)
  }

  keepOnly(gateway: string, ids: ReadonlySet<string>): void {
    if (this.publisher !== undefined) this.lists.set(gateway, ids)
  }

  /** Draws the conclusions that need a pass over all sensors. */
  *settle(): Work<void> {
    const lists = [...this.lists]
    for (const name of this.node.clusteredNode?.links.peers.keys() ?? []) this.lostAt.delete(name)
    for (const [id, { birth, gateway = "", is_online, message_at, node, order }] of this.reports()) {
      if (this.lists.get(gateway)?.has(id) === false) this.forget(id)
      // An edge node has to announce each device again after its own birth.
      else if (is_online && birth !== undefined && birth < (this.get(gateway)?.birth ?? 0)) {
        this.put(id, { is_online: false })
      } else if (is_online && node === nodeName(this.node) && message_at < this.node.startedAt) {
        // Its connection has ended with the former process, which may have sent no will.
        this.put(id, { is_online: false, cause: "broker_stopped" satisfies Cause, drops: 0, order: order + 1 })
      }
      yield 2
    }
    for (const [gateway, ids] of lists) if (this.lists.get(gateway) === ids) this.lists.delete(gateway)
  }
}
