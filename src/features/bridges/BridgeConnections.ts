// The connections of one bridge on this node, each with a session of its own. It opens the sessions when this node has
// to run the bridge, and changes their number as the settings say. No message is lost when the number changes, and the
// messages of a publisher keep their order. So surplus connections end when their queues are empty, and new ones begin
// after the earlier messages are sent.
import { Effect } from "effect"
import { isDeepStrictEqual } from "node:util"
import { openSession } from "../../broker/consumer/SessionClient.ts"
import { BridgeSession } from "../../broker/session/bridges/BridgeSession.ts"
import type { BridgeSpread } from "../../broker/session/bridges/BridgeSpread.ts"
import { bridgeZone } from "../../config/sessionIds.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { bridgeDown } from "./alerts.ts"
import { BridgeConnection, type ConnectionParts, sessionRetryMillis } from "./BridgeConnection.ts"

export interface BridgeConnectionsParts extends Pick<ConnectionParts, "run" | "sessions" | "supervisor"> {
  readonly name: string
  /** Returns the parts that a connection needs, from the current settings. */
  readonly partsOf: (index: number) => ConnectionParts
}

/** The reason why the bridge must not connect. */
export interface Bar {
  readonly state: "stopped" | "elsewhere" | "idle"
  readonly reason: string
}

export const logNoSession = (
  { clientId, core: { log } }: Pick<ConnectionParts, "clientId" | "core">,
  reason: string
): void => log.warning("bridge: no session yet", { client_id: clientId, reason }, bridgeDown)

export class BridgeConnections {
  readonly all: Array<BridgeConnection> = []
  /** The names of the connections at their supervisor. */
  private readonly ids = new WeakMap<BridgeConnection, string>()
  private serial = 0
  private readonly parts: BridgeConnectionsParts
  private readonly spread: BridgeSpread
  private wanted = 0
  private placement: "elsewhere" | "opening" | "here" = "elsewhere"
  /** The callbacks of `open`. */
  private readonly awaiting = new Set<() => void>()
  private bar: Bar | undefined = { state: "stopped", reason: "it was not started yet" }

  constructor(parts: BridgeConnectionsParts) {
    this.parts = parts
    this.spread = parts.sessions.bridges.spreadOf(bridgeZone(parts.name))
  }

  // --- where the bridge runs ---------------------------------------------------------------------------------------

  /**
   * Opens the sessions, because this node has to run the bridge. Calls `done` once: when they are here, when one is out
   * of reach, or when another node runs the bridge. Returns false without calling `done` if they were here already.
   */
  open(done: () => void): boolean {
    if (this.placement === "here") return false
    this.awaiting.add(done)
    if (this.placement === "opening") return true
    this.placement = "opening"
    const { name, sessions } = this.parts
    const before = sessions.bridges.sizeOf(name).connections
    this.spread.connections = before
    this.fill(Math.max(this.wanted, before))
    this.openFrom(0, () => {
      if (this.placement !== "opening") return
      this.placement = "here"
      this.use(before)
      this.notify()
    })
    return true
  }

  private notify(): void {
    const awaiting = [...this.awaiting]
    this.awaiting.clear()
    for (const done of awaiting) done()
  }

  /** Another node runs the bridge, and takes the sessions. */
  close(): void {
    this.placement = "elsewhere"
    this.spread.onTurn = null
    this.shorten(this.wanted)
    this.notify()
  }

  /** Ends the connections for the given reason. Undefined lets them connect again. */
  steer(bar: Bar | undefined): void {
    this.bar = bar
    const { older = Infinity } = this.parts.sessions.bridges.sizeOf(this.parts.name)
    for (const [index, connection] of this.all.entries()) {
      if (bar !== undefined) connection.bar(bar.state, bar.reason)
      else if (index >= older) connection.bar("idle", "messages from before this connection go first")
      else connection.allow()
    }
  }

  end(): Effect.Effect<void> {
    this.placement = "elsewhere"
    this.spread.onTurn = null
    this.notify()
    return Effect.forEach(this.all.splice(0), (connection) => this.endConnection(connection), { discard: true })
  }

  private endConnection(one: BridgeConnection): Effect.Effect<void> {
    return this.parts.supervisor.terminateChild(this.ids.get(one) ?? "")
  }

  /**
   * Other settings have changed, so all connections are made anew. With other topics, the sessions need `open` again,
   * because they must take the messages of these topics even if the bridge cannot connect.
   */
  renew(): void {
    let hasOtherTopics = false
    for (const [index, connection] of this.all.entries()) {
      const parts = this.parts.partsOf(index)
      hasOtherTopics ||= !isDeepStrictEqual(connection.parts.subscriptions, parts.subscriptions)
      connection.change(parts)
    }
    if (!hasOtherTopics || this.placement !== "here") return
    this.steer({ state: "idle", reason: "its topics have changed" })
    this.placement = "elsewhere"
    this.spread.onTurn = null
  }

  // --- how many connections ----------------------------------------------------------------------------------------

  resize(connections: number): void {
    this.wanted = connections
    const before = this.all.length
    this.fill(connections)
    if (this.placement === "elsewhere") return this.shorten(connections)
    if (this.placement === "opening") return
    if (connections <= before) return this.look()
    this.openFrom(before, () => {
      if (this.placement === "here") this.use(before)
    })
  }

  private fill(connections: number): void {
    const { partsOf, supervisor } = this.parts
    while (this.all.length < connections) {
      const connection = new BridgeConnection(partsOf(this.all.length))
      const { clientId } = connection.parts
      // A former connection with this number may still be ending.
      const id = supervisor.has(clientId) ? `${clientId} (${++this.serial})` : clientId
      this.ids.set(connection, id)
      this.all.push(connection)
      supervisor.startChild({ id, kind: "worker", restart: "permanent", start: connection })
    }
  }

  /** Call this only for connections whose sessions are on another node or have ended. */
  private shorten(connections: number): void {
    for (const connection of this.all.splice(connections)) this.parts.run(this.endConnection(connection), () => {})
  }

  private openFrom(first: number, done: () => void): void {
    const added = this.all.slice(first)
    let left = added.length
    const opened = () => void (--left > 0 || done())
    for (const connection of added) this.openSessionOf(connection, opened)
  }

  /** The session may be on a node that is down. Then this asks again until the session is here. */
  private openSessionOf(one: BridgeConnection, opened: () => void, formerFailure?: string): void {
    const { run, supervisor } = this.parts
    const isWanted = () => this.placement !== "elsewhere" && this.all.includes(one)
    openSession(one.parts, supervisor, (failure) => {
      if (failure === undefined) return opened()
      if (!isWanted()) return
      if (failure !== formerFailure) logNoSession(one.parts, failure)
      one.bar("connecting", failure)
      this.notify()
      run(Effect.sleep(sessionRetryMillis), () => isWanted() && this.openSessionOf(one, opened, failure))
    })
  }

  /** Spreads new messages over all sessions, which are here now. `before` is the former number of sessions. */
  private use(before: number): void {
    const { name, sessions: { bridges } } = this.parts
    const connections = this.all.length
    const { older = before } = bridges.sizeOf(name)
    for (let index = 0; index < older; index++) this.sessionOf(index)?.mark()
    this.spread.connections = connections
    bridges.resize(name, { connections, older: older < connections ? older : undefined })
    this.look()
  }

  /** Called after each turn of a session while the number of connections changes. */
  private look(): void {
    const { name, sessions: { bridges } } = this.parts
    while (this.all.length > this.wanted && this.sessionOf(this.all.length - 1)?.isEmpty === true) this.endLast()
    const { older } = bridges.sizeOf(name)
    if (older !== undefined && this.haveGone(older)) {
      bridges.resize(name, { connections: this.all.length, older: undefined })
      this.steer(this.bar)
    }
    const isSteady = this.all.length === this.wanted && bridges.sizeOf(name).older === undefined
    this.spread.onTurn = isSteady ? null : () => this.look()
  }

  private haveGone(older: number): boolean {
    for (let index = 0; index < older; index++) if (this.sessionOf(index)?.hasPassedMark !== true) return false
    return true
  }

  /** The last session is empty. The other sessions take the messages of its publishers. */
  private endLast(): void {
    const { name, run, sessions } = this.parts
    const connection = this.all.pop()
    const connections = this.all.length
    this.spread.connections = connections
    const { older } = sessions.bridges.sizeOf(name)
    sessions.bridges.resize(name, {
      connections,
      older: older !== undefined && older < connections ? older : undefined
    })
    if (connection === undefined) return
    run(this.endConnection(connection), () =>
      sessions.get(connection.parts.clientId)?.command({
        _tag: "End",
        reasonCode: ReasonCode.Success,
        reason: "the bridge has fewer connections now"
      }))
  }

  private sessionOf(index: number): BridgeSession | undefined {
    const session = this.parts.sessions.get(this.parts.sessions.bridges.sessionIdOf(this.parts.name, index))
    return session instanceof BridgeSession ? session : undefined
  }
}
