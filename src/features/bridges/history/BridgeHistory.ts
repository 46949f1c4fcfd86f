// Lets a bridge finish what its earlier settings have left: queued messages that need former topics, messages that wait
// in a former session at the remote broker, and kept queues that were resumed. Only the node that runs the bridge
// changes the stored history.
// Invariant: former topics are forgotten only when the bridge is connected, and no message from their time waits here.
import { isDeepStrictEqual } from "node:util"
import { sumOf } from "../../../base/std/collections.ts"
import type { BridgeRegister } from "../../../broker/session/bridges/BridgeRegister.ts"
import { bridgeClientId, bridgeZone } from "../../../config/sessionIds.ts"
import { shownAddress } from "../../../config/shownAddress.ts"
import { bridgeLimited } from "../alerts.ts"
import type { ConnectionParts } from "../BridgeConnection.ts"
import type { Bar, BridgeConnections } from "../BridgeConnections.ts"
import type { BridgeSettings, BridgeTopic } from "../settings/bridges.ts"
import type { TopicMappings } from "../topics/TopicMappings.ts"
import { FormerSession } from "./FormerSession.ts"
import { ResumedQueue } from "./ResumedQueue.ts"
import { generationsOf, readHistory, type RemoteSession, type StoredHistory, writeHistory } from "./StoredHistory.ts"

interface HistoryParts {
  readonly generation: string
  readonly register: BridgeRegister
  readonly now: () => number
  readonly connections: BridgeConnections
  readonly settings: () => BridgeSettings
  /** Returns the parts of a first connection with these settings. */
  readonly partsOf: (settings: BridgeSettings) => ConnectionParts
  readonly mappingsOf: (topics: ReadonlyArray<BridgeTopic>) => TopicMappings
}

/** Above these numbers, the newest former topics are merged, and the oldest former session is given up. */
const maxFormerTopics = 16
const maxSessions = 8
/** Former topics end after this time in which no message has needed them. */
const unusedMillis = 60_000
/** A remote broker that ignores the UNSUBSCRIBE must not keep former topics for ever. This is a time of connection. */
const longestMillis = 24 * 3_600_000

const incoming = (topics: ReadonlyArray<BridgeTopic>): ReadonlyArray<BridgeTopic> =>
  topics.filter(({ direction }) => direction !== "out")

const union = (one: ReadonlyArray<BridgeTopic>, other: ReadonlyArray<BridgeTopic>): ReadonlyArray<BridgeTopic> => [
  ...one,
  ...other.filter((topic) => !one.some((known) => isDeepStrictEqual(known, topic)))
]

const isAt = ({ addresses }: Pick<BridgeSettings, "addresses">, shown: ReadonlyArray<string>): boolean =>
  addresses.some((address) => shown.includes(shownAddress(address)))

const withFormer = (history: StoredHistory, added: StoredHistory["former"]): StoredHistory => {
  const former = [...added, ...history.former]
  const [first, ...merged] = former.slice(0, Math.max(1, former.length - maxFormerTopics + 1))
  if (first === undefined) return history
  const topics = merged.reduce((all, one) => union(all, one.topics), first.topics)
  return { ...history, former: [{ ...first, topics }, ...former.slice(merged.length + 1)] }
}

export class BridgeHistory {
  readonly generation: string
  private readonly parts: HistoryParts
  private readonly madeAt: number
  /** Undefined while another node runs the bridge. */
  private stored: StoredHistory | undefined
  /** The former topics that the connections have. */
  private former: TopicMappings["former"] = []
  /** The settings before a change. They have the login for a former session, which is not stored. */
  private readonly earlier: Array<BridgeSettings> = []
  private session: FormerSession | undefined
  private resumed: { readonly generation: string; readonly queues: ReadonlyArray<ResumedQueue> } | undefined
  private uses = 0
  /** When this node has got the former topics. Their own times may come from the clock of another node. */
  private learnedAt = 0
  private neededAt = 0
  private drainedAt: number | undefined
  private isWriting = false

  constructor(parts: HistoryParts) {
    this.parts = parts
    this.generation = parts.generation
    this.madeAt = parts.now()
  }

  get formerFilters(): ReadonlyArray<string> {
    return this.former.flatMap(({ mappings }) => [...mappings.remoteFilters.keys()])
  }

  /** `steer` follows. */
  changed(before: BridgeSettings): void {
    if (this.earlier.unshift(before) > maxSessions) this.earlier.pop()
    this.endSession()
  }

  /** Takes the reason why the bridge must not connect, and returns it. Adds one while a former session goes first. */
  steer(bar: Bar | undefined, runsHere: boolean): Bar | undefined {
    if (!runsHere) this.end()
    else if (!this.isWriting) {
      this.record()
      if (bar === undefined) this.beginSession()
      else this.endSession()
    }
    if (bar !== undefined || this.session?.goesFirst !== true) return bar
    return { state: "idle", reason: "it fetches the messages of its former session first" }
  }

  connected(clientId: string): void {
    const { stored } = this
    if (stored === undefined) return
    const settings = this.parts.settings()
    const addresses = settings.addresses.map(shownAddress)
    const own = stored.sessions.find((one) => one.clientId === clientId && isAt(settings, one.addresses))
    const others = stored.sessions.filter((one) => one !== own)
    const topics = incoming([settings, ...stored.former].map((one) => one.topics).reduce(union))
    const isKept = topics.length > 0 && !settings.cleanStart
    const sessions = isKept ? [...others, { clientId, addresses, topics }] : others
    for (const session of sessions.slice(0, -maxSessions)) {
      this.abandon(session, "the bridge has too many former sessions")
    }
    this.write({ ...stored, usedWith: addresses, sessions: sessions.slice(-maxSessions) })
  }

  /** Called about once a second. Returns true if the bridge has to be steered again. */
  look(now: number): boolean {
    const { session, stored } = this
    const [main] = this.parts.connections.all
    if (stored === undefined || main === undefined) return false
    this.moveResumed(main.parts)
    this.forgetTopics(now)
    if (session === undefined) return false
    const { goesFirst } = session
    const outcome = session.look(now, main)
    if (outcome === undefined) return goesFirst !== session.goesFirst
    if (outcome !== "fetched") this.abandon(session.remote, outcome.failure)
    this.endSession()
    this.forget(session.remote)
    return true
  }

  end(): void {
    this.endSession()
    for (const queue of this.resumed?.queues ?? []) queue.stop()
    this.resumed = undefined
    this.stored = undefined
  }

  // --- topics ------------------------------------------------------------------------------------------------------

  private record(): void {
    const { generation, now, register, settings } = this.parts
    const { connections, name, topics } = settings()
    const known = readHistory(register, name, generation) ??
      { ...generation !== "" && { since: this.madeAt }, topics, usedWith: [], connections, former: [], sessions: [] }
    const replaced = { topics: known.topics, until: now(), usedWith: known.usedWith }
    const history = isDeepStrictEqual(known.topics, topics)
      ? known
      : withFormer({ ...known, topics, usedWith: [] }, [replaced])
    this.write({ ...history, connections: Math.max(connections, known.connections) })
  }

  /** The register calls back, and the bridge is steered again meanwhile. */
  private write(history: StoredHistory): void {
    const { connections, generation, mappingsOf, now, register, settings } = this.parts
    if (connections.all.length === 0) return
    if (!isDeepStrictEqual(history.former, this.stored?.former)) {
      this.learnedAt = this.neededAt = now()
      this.drainedAt = undefined
    }
    this.stored = history
    this.former = history.former.map(({ topics, until, usedWith }) => ({
      mappings: mappingsOf(topics),
      since: history.since ?? -Infinity,
      until,
      wasUsed: isAt(settings(), usedWith)
    }))
    for (const { parts } of connections.all) parts.mappings.former = this.former
    this.isWriting = true
    try {
      writeHistory(register, settings().name, generation, history)
    } finally {
      this.isWriting = false
    }
  }

  private forgetTopics(now: number): void {
    const { parts: { connections: { all } }, stored } = this
    if (stored === undefined || stored.former.length === 0) return
    const uses = sumOf(all, ({ parts }) => parts.mappings.formerUses)
    const isSettled = this.resumed === undefined && all.every(({ isSubscribed }) => isSubscribed)
    if (uses !== this.uses || !isSettled) this.neededAt = now
    this.uses = uses
    const hasOlder = () =>
      all.some(({ status: { oldestMillis = Infinity, queuedMessages } }) =>
        queuedMessages > 0 && now - oldestMillis <= this.learnedAt + unusedMillis
      )
    if (!isSettled || hasOlder()) return void (this.drainedAt = undefined)
    this.drainedAt ??= now
    if (now - Math.max(this.neededAt, this.drainedAt) < unusedMillis && now - this.drainedAt < longestMillis) return
    this.write({ ...stored, former: [] })
  }

  // --- sessions at the remote broker -------------------------------------------------------------------------------

  private beginSession(): void {
    const { connections: { all: [main] }, mappingsOf, partsOf } = this.parts
    const settings = this.parts.settings()
    if (this.session !== undefined || main === undefined) return
    for (const remote of this.stored?.sessions ?? []) {
      const isHere = isAt(settings, remote.addresses)
      const hasSameId = remote.clientId === main.parts.remoteClientId
      if (isHere && hasSameId && !settings.cleanStart) continue
      const before = this.earlier.find((one) =>
        isAt(one, remote.addresses) && [remote.clientId, ""].includes(one.clientId)
      )
      // The login for one remote broker never goes to another.
      const login = isHere && (before === undefined || before.username === settings.username) ? settings : before
      if (login === undefined) {
        this.abandon(remote, "the settings no longer have the login for that address")
        this.forget(remote)
        continue
      }
      const mappings = mappingsOf([])
      mappings.former = [{ mappings: mappingsOf(remote.topics), since: 0, until: 0, wasUsed: false }]
      const rivalry = !hasSameId ? "none" : isHere ? "certain" : "possible"
      return void (this.session = new FormerSession(remote, { ...partsOf(login), mappings }, rivalry))
    }
  }

  private endSession(): void {
    this.session?.end()
    this.session = undefined
  }

  private forget(remote: RemoteSession): void {
    const { stored } = this
    if (stored === undefined) return
    this.write({ ...stored, sessions: stored.sessions.filter((one) => !isDeepStrictEqual(one, remote)) })
  }

  private abandon({ addresses, clientId }: RemoteSession, reason: string): void {
    this.parts.connections.all[0]?.parts.core.log.warning(
      "bridge: messages may still wait in its former session at the remote broker",
      {
        bridge: this.parts.settings().name,
        address: addresses.join(", "),
        remote_client_id: clientId,
        reason,
        advice: "to fetch them, connect the bridge with this address and client id again"
      },
      bridgeLimited
    )
  }

  // --- kept queues -------------------------------------------------------------------------------------------------

  private moveResumed(main: ConnectionParts): void {
    const { parts: { register }, resumed, stored } = this
    const { sessions, settings: { name } } = main
    if (stored === undefined) return
    if (resumed !== undefined) {
      for (const queue of resumed.queues) queue.wake()
      if (!resumed.queues.every(({ outcome }) => outcome !== undefined)) return
      this.resumed = undefined
      if (resumed.queues.some(({ outcome }) => outcome === "interrupted")) return
      return writeHistory(register, name, resumed.generation, undefined)
    }
    const generation = generationsOf(register, name)
      .find((one) => one !== this.generation && !sessions.kept.isKept(bridgeZone(name), one))
    const kept = generation === undefined ? undefined : readHistory(register, name, generation)
    if (generation === undefined || kept === undefined) return
    const added = [kept, ...kept.former]
      .filter(({ topics }) => !stored.former.some((one) => isDeepStrictEqual(one.topics, topics)))
    this.write(withFormer(stored, added.map(({ topics }) => ({ topics, until: this.parts.now(), usedWith: [] }))))
    const queues = Array.from(
      { length: kept.connections },
      (_, index) => new ResumedQueue(bridgeClientId(name, index, generation), main)
    )
    this.resumed = { generation, queues }
  }
}
