// Checks the invariants that the files of src/cluster state. It reads private fields and changes nothing.
import { isAfter } from "../../../src/cluster/forward/Entry.ts"
import { gapKey } from "../../../src/cluster/forward/SessionGaps.ts"
import { isPersistent } from "../../../src/cluster/sessions/gossip/SessionIndex.ts"
import { checkOutgoing } from "../../support/invariants/outgoing.ts"
import { checkRetainer } from "../../support/invariants/retained.ts"
import { checkRouteTable } from "../../support/invariants/routes.ts"
import { rule, same, sum } from "../../support/invariants/rule.ts"

/** These rules hold between any two turns, also during faults. */
export const checkNode = (
  { clusteredNode: { reconciler, takeover, routes: { parts: { forwarder, gaps } } }, currentSettings }
): void => {
  for (const stream of forwarder.streams.values()) checkStream(stream)
  for (const { done, position } of forwarder.receptions.values()) {
    rule(!isAfter(done, position), "a node acknowledges only messages that it has taken")
  }
  checkMoves(takeover.arrivals.moves)
  checkMoves(takeover.departures.moves)
  for (const ofOrigin of gaps.gaps.values()) {
    for (const { clientId, stays } of ofOrigin.values()) {
      rule(gaps.clientsOf([gapKey(stays)]).has(clientId), "the key of a gap finds its session")
    }
  }
  const { blocks, owners } = reconciler.windows
  same(
    blocks,
    sum([...owners.keys()], ({ dedup }) => dedup.blocks.size),
    "the number of blocks of deduplication windows"
  )
  // With short time-outs, a record can expire and begin anew between two checks.
  if (currentSettings.cluster.forgetAfterMillis > 3_600_000) checkRecords(reconciler.records)
}

const checkStream = ({ entries, first, next, outbox: { bytes, messages }, secured }): void => {
  const kept = entries.slice(first).filter(({ isGone }) => !isGone)
  same(messages, sum(kept, ({ count }) => count), "the number of messages in a stream")
  same(bytes, sum(kept, (entry) => entry.bytes), "the size of a stream")
  rule(first <= next && next <= entries.length, "a stream sends only entries that it keeps")
  rule(kept.every((entry, at) => at === 0 || isAfter(entry, kept[at - 1])), "the positions in a stream grow")
  for (const { isOwed, isStored } of entries.slice(first, secured)) {
    rule(isStored || !isOwed, "a message for a durable session is stored before its publisher stops waiting")
  }
}

const checkMoves = (moves): void => {
  same(sum([...moves.byClientId.values()], ({ length }) => length), moves.all.size, "the size of the index of moves")
  for (const { phase } of moves.all) rule(phase !== "done", "a move is removed when it is done")
}

const formerRecords = new WeakMap()

const checkRecords = (records): void => {
  for (const [clientId, former] of formerRecords.get(records) ?? []) {
    const record = records.get(clientId)
    rule(
      ["token", "endedBefore", "willsBefore"].every((key) => record[key] >= former[key]),
      "tokens of a connection record only grow"
    )
  }
  formerRecords.set(records, new Map(records.records))
}

/** These rules hold when all faults are over and the cluster is at rest. */
export const checkCluster = (brokers, database): void => {
  const nodes = new Map(brokers.map(({ clusteredNode }) => [clusteredNode.membership.self, clusteredNode]))
  for (const { clusteredNode: { membership: { self }, routes }, services, sessions } of brokers) {
    checkRouteTable(services.router.table)
    checkRetainer(services.retainer)
    const { counts } = services.tallies
    same(counts.sessions.total, sessions.clientCount, `the charged sessions on ${self}`)
    same(
      counts.connections.total,
      sum([...sessions.ofClients()], (one) => Number(one.connected)),
      "charged connections"
    )
    same(counts.subscriptions.total, sum([...sessions.all()], (one) => one.subscriptions?.size ?? 0), "charged filters")
    same(sessions.claiming.size, 0, `the number of pending claims on ${self}`)
    for (const { clientId, connected, lazyOutgoing, move: { isOutdated }, movedMessages } of sessions.all()) {
      if (lazyOutgoing !== null) checkOutgoing(lazyOutgoing)
      rule(!(connected && isOutdated), `${clientId} has no outdated session`)
      rule(movedMessages?.isHolding !== true, `${clientId} holds no messages back after its move`)
      if (database !== undefined) same(database.owners.get(clientId)?.node, self, `the owner of ${clientId}`)
    }
    for (const [name, other] of nodes) {
      if (name !== self) checkList(other.takeover.ownership.index, self, sessions)
      same(other.membership.status(self), "alive", `the status of ${self} on ${name}`)
      const [copy, own] = [other.routes, routes].map((one) => one.routes.digestOf(self))
      rule(copy.a === own.a && copy.b === own.b, `${name} knows the routes of ${self}`)
    }
  }
  for (const [clientId, { node }] of database?.owners ?? []) {
    const broker = brokers.find(({ clusteredNode }) => clusteredNode.membership.self === node)
    rule(broker?.sessions.get(clientId) !== undefined, `the row of ${clientId} names a node that has its session`)
  }
}

const checkList = (index, node: string, sessions): void => {
  if (index === undefined) return
  const persistent = new Set([...sessions.withDeparting()].filter(isPersistent).map(({ clientId }) => clientId))
  const hashes = new Set(Array.from(persistent, (clientId) => index.hashOf(clientId)))
  const stale = [...index.lists.get(node).tokens].flatMap(([hash, token]) => hashes.has(hash) ? [] : token)
  rule(stale.length === 0, `${index.options.bus.self.name} has no stale entry of ${node} (tokens: ${stale})`)
  for (const clientId of persistent) {
    rule(index.lists.get(node).tokens.has(index.hashOf(clientId)), `each index has ${clientId} on ${node}`)
  }
}

/**
 * This rule holds after each change of a row, so two resumable sessions of a client are never in use. A broker that has
 * lost its lease or its commits does not count, because it can store nothing.
 */
export const checkOwner = (brokers, { members, owners }, clientId: string): void => {
  const row = owners.get(clientId)
  for (const { engine: { lease }, sessions } of brokers) {
    const session = sessions.get(clientId)
    if (row === undefined || session === undefined || members.get(lease.name)?.row.epoch !== lease.epoch) continue
    if (lease.tenure.writesAreRefused()) continue
    const isInUse = session.connected && session.expiryMillis > 0 && !session.move.isOutdated &&
      session.move.token >= row.began
    rule(!isInUse || row.node === lease.name, `only the owner serves ${clientId}`)
  }
}
