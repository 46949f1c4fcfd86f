// The hand-overs of the kinds of state that are queues. Clients, bridges and message rules keep theirs in sessions.
import { Effect } from "effect"
import { until, untilNone } from "../../../base/otp/until.ts"
import { sumOf } from "../../../base/std/collections.ts"
import type { Session } from "../../../broker/session/Session.ts"
import { isAfter, nowhere, type Position } from "../../../cluster/forward/Entry.ts"
import { requestKind } from "../../../cluster/requests/RequestKind.ts"
import type { SessionKind } from "../../../config/sessionIds.ts"
import { lacksTable } from "../../../config/uniformSettings.ts"
import type { RestoredNode } from "../../../manage/cluster/ClusteredNode.ts"
import type { Journal } from "../../../store/Journal.ts"
import type { HandOver, Receivers } from "../../../store/StoredState.ts"
import type { Core } from "../../start/startCore.ts"
import { handOverBridges } from "../bridgesOfCluster.ts"
import type { StartedBroker } from "./Leaving.ts"

/** A result that is on its way to a sink would be written again after the move. A sink may be down, though. */
const sinkMillis = 3_000
/** If messages still flow, a round waits for the last ones. The limit is this number times `takeover_timeout`. */
const maxDrainWaits = 6

const pendingIn = (sessions: ReadonlyArray<Session>): number => sumOf(sessions, ({ pending }) => pending)
/** The name of the bridge or message rule. */
const nameOf = ({ clientId }: Session): string => clientId.split(":")[1] ?? ""

export const queueHandOvers = (node: RestoredNode, core: Core, started: StartedBroker) => {
  const { services, sessions } = core
  const { links, routes: { forwarder }, takeover } = node
  const { groups, log, settings: { cluster: { takeoverTimeoutMillis } } } = services
  const deletions = peerDeletions(node, services.journal)
  const moving = () => Number(sessions.claiming.size > 0) + takeover.moving + takeover.departures.relaying
  const { drain, lastMessages, offer } = makeMoves(node, core)
  const { ofKind, offerToReaders, stored, withoutReader } = queuesWithReaders(node, core, started, offer)
  const pendingFor = (members: ReadonlyArray<string>) => sumOf(members, (name) => forwarder.pendingFor(name).messages)

  return {
    bridge_queues: {
      held: () => pendingIn(stored("bridge")),
      obstacle: withoutReader("bridge"),
      move: Effect.fnUntraced(function* (receivers) {
        yield* handOverBridges(node, sessions, takeoverTimeoutMillis)
        // A long queue needs more time. A move that makes no progress ends by its own time-out.
        yield* until(() => sessions.transfers.leaving.every(({ kind }) => kind !== "bridge"))
        yield* offerToReaders(ofKind("bridge"), receivers)
      })
    },
    sessions: {
      // The claim of a client that has just been sent away can still bring its session here.
      held: () => Math.max(sessions.clientCount, moving()),
      move: Effect.fnUntraced(function* (receivers) {
        const result = yield* offer(sessions.ofClients(), receivers)
        log.info("cluster: sessions handed over", result)
        yield* drain(moving)
        if (result.stayed > 0) {
          return yield* Effect.fail({ message: "no member has taken them; see session.max_sessions" })
        }
      })
    },
    rule_queues: {
      held: () => pendingIn(stored("rule")),
      obstacle: withoutReader("rule"),
      move: Effect.fnUntraced(function* (receivers) {
        yield* untilNone(() => pendingIn(ofKind("rule")), sinkMillis)
        const running = () => ofKind("rule").filter(({ subscriptions }) => (subscriptions?.size ?? 0) > 0).length
        const before = running()
        yield* offerToReaders(stored("rule"), receivers)
        // Each message rule opens a new session. It needs that if the leave fails and clients publish here again.
        yield* untilNone(() => Math.max(0, before - running()), sinkMillis)
      })
    },
    group_queues: {
      held: () => groups.waiting,
      move: Effect.fnUntraced(function* (receivers) {
        yield* drain(() => receivers().length === 0 ? 0 : groups.waiting)
        if (groups.waiting > 0) {
          return yield* Effect.fail({ message: "no node that stays has a member that takes them" })
        }
      })
    },
    // Only this node can send its outboxes, because the peer recognizes a repetition by their positions.
    outboxes: {
      held: () => pendingFor(forwarder.awaitedPeers) || deletions.held(),
      obstacle: () => {
        const absent = forwarder.awaitedPeers.filter((name) => !links.peers.has(name))
        return absent.length === 0 ? undefined : `they wait for ${absent.join(", ")}; start or remove that member`
      },
      move: () =>
        drain(() => pendingFor([...links.peers.keys()])).pipe(
          Effect.andThen(lastMessages),
          Effect.andThen(deletions.confirm)
        )
    }
  } satisfies Record<string, HandOver>
}

/** A queue leaves in one of two ways: a member takes its session (`offer`), or its messages flow away (`drain`). */
const makeMoves = (
  { links, requests, routes: { otherMembers, routes }, takeover }: RestoredNode,
  { services }: Core
) => {
  const { counters, settings: { cluster: { takeoverTimeoutMillis } } } = services
  const offer = (offered: Iterable<Session>, receivers: Receivers) =>
    Effect.callback<{ readonly moved: number; readonly stayed: number }>((resume, signal) => {
      const clientIds = Array.from(offered, ({ clientId }) => clientId)
      const takers = () => signal.aborted ? [] : receivers()
      takeover.post(() => takeover.handOver(takers, (result) => resume(Effect.succeed(result)), clientIds))
    })
  /** Meanwhile, copies of sessions do not wait for absent members, and groups give all their messages away. */
  const drain = Effect.fnUntraced(function* (count: () => number) {
    takeover.hasHandedOver = otherMembers.isLeaving = true
    for (let waits = 0, before = NaN; waits < maxDrainWaits && counters.forward_received_total !== before; waits++) {
      before = counters.forward_received_total
      if (yield* untilNone(count, takeoverTimeoutMillis, () => requests.isAnyBehind())) return
    }
  }, Effect.ensuring(Effect.sync(() => takeover.hasHandedOver = otherMembers.isLeaving = false)))
  /** The peers have kept messages for the subscriptions that have just moved. They would report these as lost. */
  const lastMessages = Effect.suspend(() => {
    const open = new Set(links.peers.keys())
    takeover.post(() => routes.flush())
    for (const peer of open) takeover.askPeer(peer, () => open.delete(peer))
    return untilNone(() => open.size, takeoverTimeoutMillis)
  })
  return { drain, lastMessages, offer }
}

/** Finds the queues of bridges and message rules, and offers each one to the members that can read it. */
const queuesWithReaders = (
  { introductions }: RestoredNode,
  { sessions }: Core,
  started: StartedBroker,
  offer: ReturnType<typeof makeMoves>["offer"]
) => {
  const ofKind = (kind: SessionKind) => [...sessions.ofBridgesAndRules()].filter((one) => one.kind === kind)
  const stored = (kind: SessionKind) =>
    ofKind(kind).filter(({ expiryMillis, pending }) => expiryMillis > 0 && pending > 0)

  /** A queue would expire on a member whose settings lack its bridge or message rule. */
  const readersOf = (session: Session, receivers: Receivers) => {
    const table = session.kind === "bridge" ? "bridges" : "message_rules"
    const lacks = (member: string) => lacksTable(introductions.details.get(member)?.settings, table, nameOf(session))
    const readers = receivers().filter((member) => !lacks(member))
    const isReadHere = started()?.currentSettings[table].some(({ name }) => name === nameOf(session))
    return readers.length > 0 || isReadHere ? readers : receivers()
  }
  const offerToReaders = (offered: ReadonlyArray<Session>, receivers: Receivers) =>
    Effect.forEach(offered, (session) => offer([session], () => readersOf(session, receivers)))
  const withoutReader = (kind: SessionKind) => (receivers: Receivers) => {
    const unread = stored(kind).find((session) => readersOf(session, receivers).length === 0)
    return unread && `no other member has "${nameOf(unread)}" in its settings`
  }
  return { ofKind, offerToReaders, stored, withoutReader }
}

/** The response comes when the peer has deleted its outbox for this node up to the position, and has committed that. */
const outboxDeleted = requestKind<Position, void>("outbox deleted")

/**
 * A node recognizes repetitions by its positions, and these end with its leave. A peer that then restored an acknowledged
 * message would give it to its shared group again. So the node stays until its peers have committed their deletions.
 */
const peerDeletions = ({ lifecycle, links, requests, routes: { forwarder } }: RestoredNode, journal: Journal) => {
  requests.serve(
    outboxDeleted,
    (position, { peer, signal }) =>
      Effect.runPromise(until(() => signal.aborted || forwarder.stream(peer).hasDeleted(position)))
  )
  const confirmed = new Map<string, Position>()
  /** Undefined before the first request. */
  let failed: Set<string> | undefined
  // A node whose store is down acknowledges nothing more, but it must be able to leave.
  const taken = (peer: string) => journal.failing === null ? forwarder.reached(peer) : forwarder.acknowledged(peer)
  const isNew = (peer: string, position: Position) => isAfter(position, confirmed.get(peer) ?? nowhere)
  const unconfirmed = () => [...links.peers.keys()].filter((peer) => isNew(peer, taken(peer)))
  // Other messages may keep coming until the goodbye, and must not prevent it.
  const due = () => unconfirmed().filter((peer) => failed?.has(peer) || isNew(peer, forwarder.lastForGroups(peer)))
  const ask = async (peer: string) => {
    const position = taken(peer)
    const result = await requests.ask(outboxDeleted, peer, position)
    if ("response" in result) confirmed.set(peer, position)
    else failed?.add(peer)
  }
  return {
    held: () => failed !== undefined && lifecycle.state === "leaving" ? due().length : 0,
    confirm: Effect.gen(function* () {
      failed = new Set()
      for (let round = 0; round < maxDrainWaits; round++) {
        yield* Effect.promise(() => Promise.all(unconfirmed().map(ask)))
        if (failed.size > 0 || due().length === 0) break
      }
      const peers = due().join(", ")
      if (peers === "") return
      return yield* Effect.fail({ message: `${peers} could repeat messages after a crash; check the store there` })
    })
  }
}
