// All bridges of this node: it makes them from the settings, changes them after a reload, and starts and stops them for
// an operator. The session of each bridge exists before clients can publish, so no message is missed.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect, Redacted, Result } from "effect"
import { isDeepStrictEqual } from "node:util"
import { Actor } from "../../base/otp/Actor.ts"
import type { Timed, Timer, TimerWheel } from "../../base/otp/TimerWheel.ts"
import { publishLimitsOf } from "../../broker/connection/ConnectionServices.ts"
import { openSession } from "../../broker/consumer/SessionClient.ts"
import { awaitReads } from "../../broker/consumer/WaitingMessages.ts"
import type { Zone } from "../../broker/consumer/Zone.ts"
import type { HookResult } from "../../broker/publish/MessageHooks.ts"
import { later, type PublishResult, unstorable } from "../../broker/publish/publish.ts"
import type { Source } from "../../broker/publish/Source.ts"
import { BridgeSession } from "../../broker/session/bridges/BridgeSession.ts"
import { needsRetiring, retired, type Target } from "../../broker/session/KeptQueues.ts"
import {
  bridgeClientId,
  bridgeZone,
  generationOf,
  isOfAnyBridge,
  isOfBridge,
  remoteClientId
} from "../../config/sessionIds.ts"
import type { Settings } from "../../config/Settings.ts"
import { shownAddress } from "../../config/shownAddress.ts"
import type { Placement } from "../../manage/cluster/Placement.ts"
import { decider, type SetDecider } from "../../manage/feature/Deciders.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import type { Message } from "../../mqtt/Message.ts"
import { ReasonCode, reasonName } from "../../mqtt/ReasonCode.ts"
import { bridgeLimited } from "./alerts.ts"
import { Bridge } from "./Bridge.ts"
import type { ConnectionParts, RunBeside } from "./BridgeConnection.ts"
import { type Bar, BridgeConnections, logNoSession } from "./BridgeConnections.ts"
import type { BridgeStatus } from "./BridgeStatus.ts"
import { BridgeTally } from "./BridgeTally.ts"
import { BridgeHistory } from "./history/BridgeHistory.ts"
import { ensureHistory } from "./history/StoredHistory.ts"
import type { BridgeSettings, BridgeTopic } from "./settings/bridges.ts"
import { withMadeBridges } from "./settings/madeBridges.ts"
import { remoteLimits } from "./settings/remoteLimits.ts"
import { RemoteValues } from "./states/RemoteValues.ts"
import { LoopWatch, stoppedMillis } from "./topics/LoopWatch.ts"
import { TopicMappings } from "./topics/TopicMappings.ts"

/** For a node without a cluster. */
const onThisNode = (node: string): Placement => {
  let offered: ReadonlyArray<string> = []
  return {
    nodeOf: (bridge) => offered.includes(bridge) ? node : undefined,
    runsHere: (bridge) => offered.includes(bridge),
    follow: () => {},
    offer: (bridges) => Effect.sync(() => void (offered = bridges))
  }
}

interface BridgesParts extends Pick<ConnectionParts, "onState" | "run" | "sessions" | "supervisor"> {
  readonly core: ConnectionParts["core"] & Parts<"currentSettings" | "zoneDrops" | "zoneOf">
  readonly placement: Placement
  /** Returns the lasting and unique name of this cluster. It is called when a bridge connects. */
  readonly identity: () => string
  readonly setNeedsMark: SetDecider<"needsMark">
  readonly setWithholds: SetDecider<"withholds">
}

const noFilters = new Map<string, never>()

/** Counts the messages of the remote broker that `publish` drops. */
const countingDrops = (zone: Zone, { journal }: Parts<"journal">, tally: BridgeTally): Zone => {
  const publish = (message: Message, source: Source, hookResult?: HookResult): PublishResult => {
    const result = zone.publish(message, source, hookResult)
    const { denied, isRepeated, reasonCode } = result
    if (isRepeated) tally.dropRepeated(message)
    if (reasonCode < 0x80 || result === later || result.isUndecided === true) return result
    // While the store or a queue takes nothing, the remote broker keeps its messages.
    if (result === unstorable && message.qos > 0) return result
    if (reasonCode === ReasonCode.QuotaExceeded && message.qos > 0 && !journal.admission.takesMessages) return result
    if (denied !== undefined) tally.dropIncoming("denied", message, `the access rules deny it (${denied.by})`)
    else tally.dropIncoming("refused", message, `this broker refuses it: ${reasonName(reasonCode)}`)
    return result
  }
  return zone.with({ publish: Object.assign(publish, { hooks: zone.publish.hooks }) })
}

/**
 * Returns the settings whose change needs new connections. Secrets are unwrapped, because they hide their values from
 * comparisons.
 */
const comparable = ({ password, ...settings }: BridgeSettings) => ({
  ...settings,
  connections: 0,
  password: Redacted.value(password)
})

const targetOf = ({ addresses, topics }: BridgeSettings): Target => {
  const prefixes = topics.flatMap(({ direction, remotePrefix }) => direction === "in" ? [] : [remotePrefix])
  return {
    identity: [addresses.toSorted(), [...new Set(prefixes)].sort()],
    shown: addresses.map(shownAddress).join(", ")
  }
}

export class Bridges {
  private readonly parts: BridgesParts
  private readonly byName = new Map<string, Bridge>()
  /** The bridges that a reload has taken out of the settings. */
  private readonly removed = new Set<string>()
  private settings: Settings
  /** The cluster name under which bridges have connected. Undefined until the first bridge connects. */
  private identity: string | undefined

  private readonly placeAgain = () => this.place()

  /** `placement` is undefined if the node is in no cluster. */
  static readonly prepare = Effect.fnUntraced(function* (
    core: BridgesParts["core"] & Parts<"sessions" | "supervise">,
    node: Pick<BridgesParts, "identity" | "onState"> & { readonly placement: Placement | undefined }
  ) {
    const fork = Effect.runForkWith(yield* Effect.context<never>())
    const run: RunBeside = (effect, done) =>
      fork(Effect.result(effect).pipe(Effect.map(Result.merge), Effect.map(done), Effect.provide(NodeFileSystem.layer)))
    const { sessions, supervise } = core
    const placement = node.placement ?? onThisNode(core.currentSettings.node.name)
    const deciders = { setNeedsMark: yield* decider("needsMark"), setWithholds: yield* decider("withholds") }
    return new Bridges({
      ...node,
      ...deciders,
      core,
      sessions,
      supervisor: yield* supervise("bridges"),
      placement,
      run
    })
  })

  private constructor(parts: BridgesParts) {
    this.parts = parts
    this.settings = parts.core.currentSettings
    parts.placement.follow(this.placeAgain)
    parts.sessions.bridges.follow(this.placeAgain)
    const start = new BridgeWatch(parts.core, (now) => {
      for (const bridge of this.byName.values()) {
        bridge.measure(now)
        if (bridge.history.look(now)) this.place()
      }
      this.retireLate()
    })
    parts.supervisor.startChild({ id: "watch", kind: "worker", restart: "permanent", start })
  }

  /** Completes when `list` knows the ages of all messages that wait, or after a second if the store is silent. */
  get readWaiting(): Effect.Effect<void> {
    const own = [...this.byName.values()].flatMap(({ connections }) => connections.all)
    return awaitReads(own.map(({ readWaiting }) => readWaiting))
  }

  list(): ReadonlyArray<BridgeStatus> {
    const { placement } = this.parts
    return [...this.byName.values()].map((bridge) => bridge.status(placement.nodeOf(bridge.settings.name)))
  }

  /** `message` is about to replace a retained message. */
  onReplaced(retained: Message, message: Message): void {
    if (retained.publisher === message.publisher || !isOfAnyBridge(retained.publisher)) return
    for (const bridge of this.byName.values()) bridge.onReplaced(retained)
  }

  /** Starts or stops a bridge in the whole cluster. Returns false if the settings have no such bridge. */
  order(name: string, ordered: "started" | "stopped"): boolean {
    if (!this.byName.has(name)) return false
    this.parts.sessions.bridges.order(name, ordered)
    return true
  }

  /** Takes the bridges of the settings and those that an operator has made. Finishes when each has its session. */
  readonly apply = Effect.fnUntraced({ self: this }, function* (this: Bridges, configured: Settings) {
    const settings = this.settings = withMadeBridges(configured, this.parts.sessions.bridges.made)
    const names = settings.bridges.map(({ name }) => name)
    const { kept } = this.parts.sessions
    yield* this.parts.placement.offer(names)
    for (const [name, bridge] of this.byName) {
      if (names.includes(name)) continue
      kept.release(bridgeZone(name))
      yield* this.remove(bridge)
    }
    for (const name of this.parts.sessions.bridges.named()) if (!names.includes(name)) this.retire(name)
    for (const one of settings.bridges) {
      const generation = kept.claim(bridgeZone(one.name), targetOf(one))
      const bridge = this.byName.get(one.name)
      if (bridge?.history.generation === generation) yield* this.change(bridge, one)
      else yield* Effect.andThen(bridge === undefined ? Effect.void : this.remove(bridge), this.add(one, generation))
    }
    this.markForOtherNodes(settings)
    this.place()
  })

  /** Another node may run these bridges. */
  private markForOtherNodes({ bridges }: Settings): void {
    const all = bridges.map(({ topics }) => new TopicMappings(topics))
    this.parts.setNeedsMark(all.length < 2 ? null : (topic) => all.some((one) => one.toRemote(topic) !== undefined))
  }

  /** Starts the bridges that belong to this node, and ends the others. */
  private place(): void {
    const { placement, core, sessions } = this.parts
    const { identity } = this
    if (identity !== undefined && sessions.bridges.identity?.name !== identity) {
      this.identity = undefined
      for (const { connections, settings } of this.byName.values()) {
        if (settings.clientId === "") { for (const one of connections.all) one.reconnect("its client id has changed") }
      }
    }
    for (const [name, bridge] of this.byName) {
      const node = placement.nodeOf(name)
      if (node !== undefined && bridge.node !== node) {
        core.log.info("bridge: a node runs it", { bridge: name, node })
      }
      bridge.node = node
      bridge.ordered = sessions.bridges.orderOf(name)
      if (!placement.runsHere(name)) bridge.connections.close()
      else if (bridge.connections.open(this.placeAgain)) continue
      const bar = this.barOf(bridge)
      bridge.connections.steer(bridge.history.steer(bar, placement.runsHere(name)))
    }
  }

  private barOf({ isWanted, node, ordered, settings: { name } }: Bridge): Bar | undefined {
    if (!isWanted) {
      const reason = ordered === undefined ? `its setting start is "manual"` : "an operator stopped it"
      return { state: "stopped", reason }
    }
    if (this.parts.placement.runsHere(name)) return undefined
    return { state: "elsewhere", reason: node === undefined ? "no node runs it" : `it runs on ${node}` }
  }

  private remove({ connections, history, settings: { name } }: Bridge): Effect.Effect<void> {
    this.byName.delete(name)
    this.removed.add(name)
    history.end()
    return connections.end()
  }

  private add(one: BridgeSettings, generation: string): Effect.Effect<void> {
    return Effect.suspend(() => {
      const { run, core: { log, scheduler, zoneDrops }, sessions, supervisor } = this.parts
      const { name } = one
      const tally = new BridgeTally(name, log, zoneDrops.of(bridgeZone(name)))
      const partsOf = (index: number) => this.partsOf(bridge, index)
      const connections = new BridgeConnections({ name, sessions, supervisor, run, partsOf })
      const history = new BridgeHistory({
        generation,
        connections,
        settings: () => bridge.settings,
        partsOf: (settings) => this.partsOf(bridge, 0, settings),
        mappingsOf: (topics) => this.mappingsOf(bridge.settings, topics),
        register: sessions.bridges,
        now: () => scheduler.now
      })
      const bridge: Bridge = new Bridge({
        settings: one,
        tally,
        values: new RemoteValues(name, sessions.bridges),
        loops: this.watchLoops(name),
        connections,
        history,
        log
      })
      this.byName.set(name, bridge)
      this.removed.delete(name)
      connections.resize(one.connections)
      return this.open(bridge)
    })
  }

  /** Finishes when the sessions of a bridge that runs here have their subscriptions. */
  private open({ connections, settings: { name } }: Bridge): Effect.Effect<void> {
    return Effect.callback((resume) => {
      if (!this.parts.placement.runsHere(name) || !connections.open(() => resume(Effect.void))) resume(Effect.void)
    })
  }

  private change(bridge: Bridge, next: BridgeSettings): Effect.Effect<void> {
    const { connections, settings } = bridge
    bridge.settings = next
    const isChanged = !isDeepStrictEqual(comparable(settings), comparable(next))
    if (isChanged) {
      bridge.loops = this.watchLoops(next.name)
      connections.renew()
      bridge.history.changed(settings)
    }
    if (settings.connections !== next.connections) connections.resize(next.connections)
    if (!isChanged) return Effect.void
    this.place()
    return this.open(bridge)
  }

  /**
   * Sessions that no bridge uses any more take no new messages, and those that they have become a kept queue. If another
   * node still has the bridge, it goes on with its sessions.
   */
  private retire(name: string): void {
    const { placement, core, sessions, supervisor } = this.parts
    const zone = bridgeZone(name)
    const isGone = !this.byName.has(name) && placement.nodeOf(name) === undefined
    for (const session of sessions.ofBridgesAndRules()) {
      const { clientId } = session
      if (!isOfBridge(clientId, name) || !needsRetiring(session)) continue
      if (isGone) sessions.kept.keep(zone)
      else if (generationOf(clientId) === sessions.kept.generationIn(zone)) continue
      if (session instanceof BridgeSession && session.pending > 0) ensureHistory(sessions.bridges, name, session)
      const parts = { ...retired(session), core, zone: core.zoneOf(this.settings, zone), sessions, clientId }
      openSession(parts, supervisor, (failure) => failure === undefined || logNoSession(parts, failure))
    }
    if (!isGone) return
    sessions.bridges.order(name, undefined)
    sessions.bridges.forgetValues(name)
  }

  /** Other nodes and workers read their settings a little later, and a session may be on its way here meanwhile. */
  private retireLate(): void {
    const { sessions } = this.parts
    for (const { clientId } of [...sessions.ofBridgesAndRules()].filter(needsRetiring)) {
      if (!isOfAnyBridge(clientId)) continue
      const [, name = ""] = clientId.split(":")
      const isFormer = generationOf(clientId) !== sessions.kept.generationIn(bridgeZone(name))
      if (isFormer || this.removed.has(name)) this.retire(name)
    }
  }

  private clientIdOf({ clientId, name }: BridgeSettings): string {
    return clientId === "" ? remoteClientId(this.identity = this.parts.identity(), name) : clientId
  }

  private watchLoops(bridge: string): LoopWatch {
    const { core: { log }, sessions, setWithholds } = this.parts
    return new LoopWatch({
      isBridge: (publisher) => {
        if (isOfAnyBridge(publisher)) return true
        const session = sessions.get(publisher)
        return session?.client?.subject.isBridge === true || session?.isForBridge === true
      },
      onLoop: ({ entry: { direction, filter }, publisher, topic }) => {
        setWithholds(this.withholds)
        log.warning("bridge: messages go round, so the broker drops the copies of one publisher", {
          bridge,
          topic,
          filter,
          direction,
          client_id: publisher,
          minutes: stoppedMillis / 60_000,
          advice: "connect these brokers by one bridge only, or give each direction a remote_prefix of its own"
        }, bridgeLimited)
      }
    })
  }

  /** For `Router.withholds`. */
  private readonly withholds = (message: Message, subscriber: string): boolean => {
    const { log, scheduler } = this.parts.core
    if (!isOfAnyBridge(message.publisher)) return false
    for (const [name, { loops, tally }] of this.byName) {
      if (!isOfBridge(message.publisher, name) || !loops.withholds(message, subscriber, scheduler.now)) continue
      tally.count("loop")
      log.history.dropped(undefined, subscriber, message.topic, "the client would send it round in a loop of bridges")
      return true
    }
    return false
  }

  private mappingsOf({ peer }: BridgeSettings, topics: ReadonlyArray<BridgeTopic>): TopicMappings {
    return new TopicMappings(topics, remoteLimits(peer), publishLimitsOf(this.settings))
  }

  private partsOf({ history, loops, settings, tally, values }: Bridge, index: number, one = settings): ConnectionParts {
    const { identity, onState, run, core, sessions, supervisor } = this.parts
    const mappings = this.mappingsOf(one, one.topics)
    const clientIdAtRemote = () => index === 0 ? this.clientIdOf(one) : `${this.clientIdOf(one)}-${index + 1}`
    return {
      core,
      zone: countingDrops(core.zoneOf(this.settings, bridgeZone(one.name)), core, tally),
      sessions,
      clientId: bridgeClientId(one.name, index, history.generation),
      index,
      userName: one.user,
      subscriptions: mappings.localSubscriptions,
      settings: one,
      get remoteClientId() {
        return clientIdAtRemote()
      },
      identity,
      mappings,
      loops,
      values,
      filters: index === 0 ? mappings.remoteFilters : noFilters,
      formerFilters: () => index === 0 ? history.formerFilters : [],
      tally,
      supervisor,
      run,
      onState: (clientId, isConnected) => {
        if (index === 0 && isConnected === true) history.connected(clientId)
        onState(clientId, isConnected)
      }
    }
  }
}

const everyMillis = 1_000

/**
 * Looks at all bridges once a second, or less often on a quiet node. It measures how many messages they carry, and
 * warns when their queues fill up.
 */
class BridgeWatch extends Actor implements Timed {
  readonly neededAt = Infinity
  private readonly wheel: TimerWheel<Timed>
  private readonly look: (now: number) => void
  private timer: Timer<Timed> | undefined

  constructor({ scheduler, wheel }: Parts<"scheduler" | "wheel">, look: (now: number) => void) {
    super("bridge watch", scheduler)
    this.wheel = wheel
    this.look = look
    this.setTimer()
  }

  onTimer(): void {
    this.wake()
  }

  protected receive(): void {
    if (this.timer?.active === true) return
    this.setTimer()
    this.look(this.scheduler.now)
  }

  protected override restarted(): void {
    this.setTimer()
  }

  protected override closed(): void {
    if (this.timer !== undefined) this.wheel.cancel(this.timer)
  }

  private setTimer(): void {
    this.timer = this.wheel.schedule(this.scheduler.refresh() + everyMillis, this)
  }
}
