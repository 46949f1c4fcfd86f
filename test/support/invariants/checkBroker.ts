// Checks the state of a whole broker: each structure alone, and whether the structures agree with each other. The
// broker must be a single node with a working store, without bridges or message rules.
import { Connection } from "../../../src/broker/connection/Connection.ts"
import { Phase } from "../../../src/broker/connection/Phase.ts"
import { Session } from "../../../src/broker/session/Session.ts"
import { checkHistory } from "./history.ts"
import { checkOutgoing, checkQueuedMemory, subQueuesOf } from "./outgoing.ts"
import { checkRetainer } from "./retained.ts"
import { checkRouteTable } from "./routes.ts"
import { checkAt, rule, same, sum } from "./rule.ts"

/** Waits until no actor has work, because structures may disagree while a request is in a mailbox. */
export const checkBroker = async (broker, location: string): Promise<void> => {
  while (broker.services.scheduler.scheduled !== undefined) await new Promise((resolve) => setImmediate(resolve))
  checkAt(location, () => {
    const { groups, journal, log, memory, retainer, router, wheel } = broker.services
    const sessions = [...broker.sessions.byClientId.values()]
    const connections = checkListeners(broker)
    for (const session of sessions) checkSession(session, connections)
    for (const connection of connections) checkConnection(connection, journal)
    checkRouter(router, sessions)
    checkRetainer(retainer)
    checkGroups(groups)
    // An ended session keeps its messages until it has given back those of shared groups.
    const holders = new Set([...sessions, ...groups.searches.keys()])
    const outgoings = [...holders].flatMap(({ lazyOutgoing }) => lazyOutgoing ?? [])
    checkMemory(memory, [...outgoings, ...subQueuesOf(groups).map(({ outgoing }) => outgoing)], connections)
    checkWheel(wheel, [...sessions, ...connections])
    checkJournal(journal)
    checkHistory(log.history)
    for (const actor of [router, retainer, broker.sessions]) same(actor.mailbox.size, 0, `the mailbox of ${actor.name}`)
    const { connections_crashed_total, sessions_crashed_total } = broker.counters
    const crashes = connections_crashed_total + sessions_crashed_total + router.rebuilds + retainer.rebuilds
    same(crashes, 0, "the number of crashes")
  })
}

/** Returns all connections. */
const checkListeners = ({ listeners: { open }, overload }) => {
  for (const { connections, leaving, slots, refusing, settings } of open) {
    const accepted = [...connections].filter(({ refusal }) => refusal === undefined)
    same(slots, accepted.filter((one) => !leaving.has(one)).length, "the number of slots of a listener")
    same(refusing, connections.size - accepted.length, "the number of refusals of a listener")
    rule(slots <= settings.maxConnections, "max_connections holds")
    rule([...leaving].every((one) => connections.has(one)), "a listener forgets a closed connection")
  }
  const all = open.flatMap(({ connections }) => [...connections])
  same(overload.slots, sum(open, ({ slots }) => slots), "the number of slots of the node")
  same(overload.refusing, sum(open, ({ refusing }) => refusing), "the number of refusals of the node")
  same(overload.connections, all.length - overload.refusing, "the number of connections of the node")
  const { counts, networks } = overload.handshakes
  for (const one of networks.keys()) {
    if (!(one instanceof Connection)) continue // A TLS handshake has no connection yet.
    rule(all.includes(one) && one.phase !== Phase.Connected, "a handshake ends with CONNACK or with its socket")
  }
  const counted = [...networks.values()].filter((network) => network !== "")
  same(counts.size, new Set(counted).size, "the number of networks with handshakes")
  same(sum([...counts.values()], Number), counted.length, "the number of handshakes by network")
  return all
}

const checkSession = (session, connections): void => {
  const { client, lazyAwaitingPubrel: awaiting, lazyOutgoing: outgoing } = session
  rule(!session.isFinished, "the registry forgets an ended session")
  same(session.connected, client !== null, "`connected` of a session")
  if (client === null && session.expiresAt !== Infinity) rule(session.timer?.active, "a session has an expiry timer")
  if (!session.awaitsConnack) {
    rule(client === null || connections.includes(client), "the connection of a session is open")
    same(session.inbox.messageCount, 0, "the number of messages in an inbox")
  }
  if (outgoing !== null) rule(outgoing.connection === client, "a session sends to its own connection")
  if (awaiting === null) return
  const identifiers = new Set(awaiting.toArray().map(({ packetIdentifier }) => packetIdentifier))
  same(awaiting.size, identifiers.size, "the number of identifiers that wait for PUBREL")
  rule(
    awaiting.size <= 2 * session.services.settings.session.maxAwaitingPubrel,
    "the limit of identifiers that wait for PUBREL holds"
  )
}

const checkConnection = (connection, journal): void => {
  if (connection.phase !== Phase.Connected) return
  rule(connection.session.client === connection, "a session has one connection")
  const { aliases, chunks } = connection
  same(chunks.paused, chunks.bytes >= chunks.capacity, "`paused` of a connection's mailbox")
  if (aliases !== undefined) rule(aliases.aliases.size <= aliases.maximum, "Topic Alias Maximum holds")
  const oldest = connection.incoming?.gate?.held[0]
  if (oldest === undefined) return
  rule(oldest.neededBatch > journal.committed, "an ack leaves when its batch is committed")
  rule(journal.batches.waiters.has(connection), "the journal wakes a connection whose acks wait")
}

const checkRouter = (router, sessions): void => {
  const routes = checkRouteTable(router.table)
  same(routes.length, sum(sessions, ({ subscriptions }) => subscriptions?.size ?? 0), "the number of routes")
  for (const { qos, subscriber, topicFilter } of routes) {
    same(qos, subscriber.subscriptions?.get(topicFilter)?.qos, `the QoS of the route for ${topicFilter}`)
  }
}

const checkGroups = (groups): void => {
  const queues = [...groups.values()]
  for (const queue of queues) {
    rule(queue.hasMembers, "the queue of a group ends with the last member")
    for (const member of queue.members.all) rule(groups.ofMember.get(member)?.has(queue), "a member knows its queues")
  }
  const listed = sum([...groups.ofMember.values()], ({ size }) => size)
  same(listed, sum(queues, ({ members }) => [...members.all].length), "the number of members of all queues")
}

const checkMemory = (memory, outgoings, connections): void => {
  checkQueuedMemory(memory, outgoings.flatMap(checkOutgoing))
  rule([...memory.holders].every((one) => outgoings.includes(one)), "the queued memory forgets an ended session")
  const unfinished = [...memory.unfinished.held.keys()]
  same(memory.unfinished.total, sum(unfinished, ({ chunks }) => chunks.begunBytes), "the size of unfinished packets")
  for (const one of outgoings) same(one.chargedBytes, one.queuedBytes, "the queued bytes in the ledger")
  same(memory.unsent, sum(connections, ({ outlet }) => outlet.unsent), "the size of unsent packets")
}

const checkWheel = (wheel, actors): void => {
  const withoutTimer = new Set(actors)
  let count = 0
  wheel.heads.forEach((head, slot) => {
    for (let previous, timer = head; timer !== undefined; previous = timer, timer = timer.next) {
      count++
      rule(timer.slot === slot && timer.previous === previous, "a timer knows its slot and its neighbour")
      rule(timer.tick > wheel.current, "a due timer has fired")
      if (timer.item instanceof Session || timer.item instanceof Connection) {
        rule(withoutTimer.delete(timer.item), "a session or connection has at most one timer, and none after its end")
      }
    }
  })
  same(wheel.size, count, "the number of timers")
}

const checkJournal = ({ batch, committed, enabled, commits: { batchInFlight } }): void => {
  if (!enabled) return
  same(batchInFlight?.batch ?? batch, committed + 1, "the next batch to commit")
  if (batchInFlight !== null) same(batch, batchInFlight.batch + 1, "the batch that takes changes")
}
