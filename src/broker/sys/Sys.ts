// The actor that publishes figures of this node under `$SYS`. It runs once a heartbeat and publishes only where
// somebody may have subscribed. The retainer keeps these messages separately and only in memory. Each node
// publishes its own topics. Topics without a node name go only to the node's own clients. The actor never waits.
import { Buffer } from "node:buffer"
import { Actor } from "../../base/otp/Actor.ts"
import type { Scheduler } from "../../base/otp/Scheduler.ts"
import type { Timed, Timer, TimerWheel } from "../../base/otp/TimerWheel.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import type { SysSettings } from "../../config/Settings.ts"
import { alarmOf } from "../../metrics/alarmOf.ts"
import type { AlertRow } from "../../metrics/AlertRow.ts"
import type { Counters } from "../../metrics/Counters.ts"
import { Message } from "../../mqtt/Message.ts"
import { levelsOf } from "../../mqtt/Topic.ts"
import { TopicName } from "../../mqtt/TopicTable.ts"
import type { Publish } from "../publish/publish.ts"
import { PublishQueue } from "../publish/PublishQueue.ts"
import { brokerSource } from "../publish/Source.ts"
import type { Retainer } from "../retain/Retainer.ts"
import type { Router } from "../router/Router.ts"
import { connectionTopic, datetimeText, type Gauges, metricsOf, MosquittoTree, Peaks, uptimeText } from "./Report.ts"

/** The version and the description that a node sends to the other nodes. */
export interface NodeInfo {
  readonly version: string
  readonly description: string
}

export interface SysOptions extends NodeInfo {
  readonly scheduler: Scheduler
  readonly wheel: TimerWheel<Timed>
  readonly router: Router
  readonly publish: Publish
  readonly retainer: Retainer
  readonly counters: Counters
  readonly settings: SysSettings
  readonly node: string
  readonly gauges: () => Gauges
  readonly heapBytes: () => number
  /** The names of all running nodes, including this one. */
  readonly running: () => ReadonlyArray<string>
  readonly clustered: boolean
}

/** How many messages may wait for a step of `publish`. One report has fewer. */
const queueCapacity = 1_000

export const nodePrefix = (node: string): string => `$SYS/brokers/${node}/`

export class Sys extends Actor implements Timed {
  private options: SysOptions
  private readonly prefix: string
  /** Publishes for subscribers on all nodes. */
  private readonly everywhere: PublishQueue
  /** Publishes for subscribers on this node only, because every node publishes the same topics. */
  private readonly here: PublishQueue
  private readonly peaks = new Peaks()
  private readonly mosquitto: MosquittoTree | null
  private readonly names = new Map<string, TopicName>()
  /** New versions and descriptions of other nodes, by node name. They are published in the next turn. */
  private readonly nodes = new Map<string, NodeInfo | undefined>()
  /** New states of bridges by their client ids at the remotes: "1" = connected, "" = not run by this node any more. */
  private readonly bridges = new Map<string, "0" | "1" | "">()
  /** The starts and ends of alerts. They are published in the next turn. */
  private readonly alarms: Array<AlertRow> = []
  private readonly startedAt: number
  private timer: Timer<Timed> | undefined
  private beatAt: number
  private reportAt: number
  private reportedAt: number
  private publishedNames = ""
  private membersDue = true

  constructor(options: SysOptions) {
    super("sys", options.scheduler)
    this.options = options
    this.prefix = nodePrefix(options.node)
    this.everywhere = new PublishQueue(options, brokerSource, queueCapacity)
    this.here = new PublishQueue(options, { ...brokerSource, isLocal: options.clustered }, queueCapacity)
    this.mosquitto = options.settings.mosquitto ? new MosquittoTree() : null
    const now = options.scheduler.refresh()
    this.startedAt = this.reportedAt = now
    this.beatAt = now + options.settings.heartbeatMillis
    this.reportAt = now + options.settings.intervalMillis
    // Retained messages exist before the first client connects.
    this.keep(this.info("version", options.version))
    this.keep(this.info("sysdescr", options.description))
    if (this.mosquitto !== null) { for (const message of this.mosquittoMessages(now)) this.keep(message) }
    this.tellMembers(now)
    this.arm()
  }

  get neededAt(): number {
    return this.options.router.wantsSystem ? 0 : Infinity
  }

  onTimer(): void {
    const { now } = this.scheduler
    if (this.options.router.wantsSystem || now >= this.reportAt) return this.wake()
    // Without subscribers, a heartbeat only notes the peaks. That is not worth a turn of the run queue.
    this.beat(now)
    this.arm()
  }

  /** Takes a new interval or heartbeat. With the interval 0 both end. */
  change(settings: SysSettings): void {
    const { heartbeatMillis, intervalMillis } = this.options.settings
    if (settings.intervalMillis === intervalMillis && settings.heartbeatMillis === heartbeatMillis) return
    this.options = { ...this.options, settings }
    const now = settings.intervalMillis === 0 ? Infinity : this.scheduler.refresh()
    this.beatAt = now + settings.heartbeatMillis
    this.reportAt = now + settings.intervalMillis
    this.wake()
  }

  membersChanged(): void {
    this.membersDue = true
    this.wake()
  }

  /** Takes the version and the description of another node. Undefined: the node has left the cluster. */
  learned(node: string, info: NodeInfo | undefined): void {
    this.nodes.set(node, info)
    this.wake()
  }

  /** Takes the new state of a bridge: connected or not. Undefined means that this node no longer runs the bridge. */
  bridgeChanged(clientId: string, isConnected: boolean | undefined): void {
    if (this.mosquitto === null) return
    this.bridges.set(clientId, isConnected === undefined ? "" : isConnected ? "1" : "0")
    this.wake()
  }

  alertChanged(row: AlertRow): void {
    if (this.options.settings.intervalMillis === 0 || !this.options.router.wantsSystem) return
    this.alarms.push(row)
    this.wake()
  }

  protected override receive(): void {
    const { now } = this.scheduler
    if (this.nodes.size > 0) this.takeInfo()
    if (this.bridges.size > 0) this.tellBridges()
    for (const row of this.alarms.splice(0)) this.tellAlarm(row)
    if (this.membersDue) this.tellMembers(now)
    if (now >= this.beatAt) this.beat(now)
    if (now >= this.reportAt) this.report(now)
    this.arm()
  }

  private arm(): void {
    const next = Math.min(this.beatAt, this.reportAt)
    if (next === Infinity) return
    if (this.timer === undefined) this.timer = this.options.wheel.schedule(next, this)
    else this.options.wheel.reschedule(this.timer, next)
  }

  private beat(now: number): void {
    const { gauges, router, settings } = this.options
    // The next heartbeat is set first. So if the code below throws, it does not run again before that heartbeat.
    this.beatAt = now + settings.heartbeatMillis
    this.peaks.look(gauges())
    if (!router.wantsSystem) return
    this.say("uptime", uptimeText(now - this.startedAt))
    this.say("datetime", datetimeText(Date.now()))
  }

  private report(now: number): void {
    const { counters, gauges, router, settings } = this.options
    this.reportAt = now + settings.intervalMillis
    if (this.mosquitto !== null) {
      for (const message of this.mosquittoMessages(now)) {
        this.keep(message)
        this.here.push(message)
      }
    }
    if (!router.wantsSystem) return
    this.here.push(this.brokersMessage(this.publishedNames))
    this.everywhere.push(this.info("version", this.options.version))
    this.everywhere.push(this.info("sysdescr", this.options.description))
    const current = gauges()
    for (const [name, value] of this.peaks.stats(current)) this.say(`stats/${name}`, String(value))
    for (const [name, value] of metricsOf(counters, current)) this.say(`metrics/${name}`, String(value))
  }

  /** Publishes `$SYS/brokers` at once if the list of nodes has changed. */
  private tellMembers(now: number): void {
    this.membersDue = false
    const names = this.options.running().join(",")
    if (names === this.publishedNames) return
    this.publishedNames = names
    const message = this.brokersMessage(names)
    this.keep(message)
    if (now > this.startedAt) this.here.push(message)
  }

  private takeInfo(): void {
    for (const [node, info] of this.nodes) {
      if (node === this.options.node) continue
      for (const [name, text] of [["version", info?.version], ["sysdescr", info?.description]] as const) {
        this.keep(this.message(new TopicName(nodePrefix(node) + name, 4), text ?? "", true))
      }
    }
    this.nodes.clear()
  }

  /** One node runs a bridge, so subscribers on all nodes get its state. */
  private tellBridges(): void {
    for (const [clientId, state] of this.bridges) {
      const topic = connectionTopic(clientId)
      if (topic === undefined) continue
      const message = this.message(new TopicName(topic, levelsOf(topic)), state, true)
      this.keep(message)
      this.everywhere.push(message)
    }
    this.bridges.clear()
  }

  /** The times are in microseconds, as in EMQX. */
  private tellAlarm(row: AlertRow): void {
    const { ended_at, started_at } = row
    const activated = ended_at === null
    const times = { activate_at: started_at * 1000, deactivate_at: activated ? "infinity" : ended_at * 1000, activated }
    this.say(activated ? "alarms/activate" : "alarms/deactivate", JSON.stringify({ ...alarmOf(row), ...times }))
  }

  private mosquittoMessages(now: number): ReadonlyArray<Message> {
    const { counters, gauges, heapBytes, version } = this.options
    const current = gauges()
    this.peaks.look(current)
    const figures = {
      ...current,
      maximum: this.peaks.of("clients"),
      heapBytes: heapBytes(),
      uptimeMillis: now - this.startedAt,
      version
    }
    const seconds = Math.max(1, (now - this.reportedAt) / 1000)
    this.reportedAt = now
    const topics = this.mosquitto?.topics(counters, figures, seconds) ?? []
    return topics.map(([name, payload]) => this.message(this.nameOf(`$SYS/broker/${name}`), payload, true))
  }

  private brokersMessage(names: string): Message {
    return this.message(this.nameOf("$SYS/brokers"), names, true)
  }

  private info(name: string, payload: string): Message {
    return this.message(this.nameOf(this.prefix + name), payload, true)
  }

  private message(topic: TopicName, payload: string, retain: boolean): Message {
    const { now } = this.scheduler
    return Message.make({
      topic,
      payload: Buffer.from(payload),
      qos: 0,
      retain,
      publisher: "",
      properties: null,
      now
    })
  }

  private nameOf(topic: string): TopicName {
    return getOrInsert(this.names, topic, () => new TopicName(topic, levelsOf(topic)))
  }

  private keep(message: Message): void {
    this.options.retainer.keepSystem(message)
  }

  private say(name: string, payload: string): void {
    const topic = this.nameOf(this.prefix + name)
    if (this.options.router.concerns(topic)) this.everywhere.push(this.message(topic, payload, false))
  }
}
