// Compares what the clients of a run have seen with what docs/concepts/clusters.md guarantees.
// Invariant: a finding is excused only by a row of the table "What is not promised", and the report counts each excuse.
import { abandonedSessions } from "../../../src/broker/session/alerts.ts"
import { memberDown, memberStopped } from "../../../src/cluster/alerts.ts"
import { checkLetters } from "./checkLetters.ts"
import { wasRewound, withRewinds } from "./checkRewinds.ts"
import type { Client, Delivery, Sent, Visit } from "./Client.ts"
import { type Limit, plannedFaults } from "./modes.ts"
import { type Run, Stuck } from "./Run.ts"

export interface Finding {
  readonly kind:
    | "lost"
    | "letter"
    | "duplicate"
    | "order"
    | "stale"
    | "session"
    | "revived"
    | "status"
    | "alert"
    | "early"
    | "setting"
    | "receipt"
    | "stuck"
    | "error"
  readonly text: string
  readonly excuse?: Limit | undefined
}

/** Nodes need this time to exchange what is new after their link has come up, in ms. */
export const catchUpMillis = 500
/** The longest delay of a link, in ms. */
const latencyMillis = 50

/** If a run does not reach its end, its clients still wait for messages. So they are not checked. */
export const playAndCheck = async (run: Run): Promise<ReadonlyArray<Finding>> => {
  const findings = await run.play().then(
    () =>
      withRewinds(run, findAll(run)).map((one) =>
        run.mode.limits.includes(one.excuse) ? one : { ...one, excuse: undefined }
      ),
    (cause) => [cause instanceof Stuck ? { kind: "stuck", text: cause.message } : { kind: "error", text: cause.stack }]
  )
  return [...run.history.errors.map((text) => ({ kind: "error", text }) as const), ...findings]
}

export const findAll = (run: Run): ReadonlyArray<Finding> => [
  ...[...run.publishers, ...run.subscribers, ...run.members].flatMap((client) => checkSession(run, client)),
  ...run.subscribers.flatMap((client) => checkMessages(run, client, flowsTo(run, client))),
  ...checkGroup(run, run.members, run.publishers[0]),
  ...checkLetters(run),
  ...run.clients.flatMap((client) => checkAlert(run, client)),
  ...checkMaintenance(run),
  ...checkLostMembers(run),
  ...run.quitters.flatMap((client) => checkEnd(run, client)),
  ...run.devices.flatMap((client) => checkStatus(run, client)),
  ...run.loads.flatMap((load) => load.check?.() ?? [])
]

const accepted = ({ visits }: Client) => visits.filter(({ acceptedAt }) => acceptedAt < Infinity)

/** A node can serve a CONNECT after its client has given it up. */
const servedBy = ({ acceptedAt, endedAt }: Visit): number => Math.min(acceptedAt, endedAt + 10_000)

/** True if the node of this connection could not reach a node that may have had the client's latest session. */
const isCutOff = ({ history }: Run, { id, visits }: Client, visit: Visit): boolean => {
  const before = visits.slice(0, visits.indexOf(visit))
  const last = before.findLastIndex(({ acceptedAt }) => acceptedAt < Infinity)
  const until = servedBy(visit)
  if (last < 0) return false
  // An earlier CONNECT that was served late may have taken the session to its node.
  const since = before[last].askedAt
  const arrivals = history.arrivals.filter(({ at, clientId }) => clientId === id && at > since && at < visit.askedAt)
  return [...before.slice(last), ...arrivals].some(({ node }) =>
    history.wereApart(node, visit.node, visit.askedAt - catchUpMillis, until)
  )
}

/** The default wait after a crash, less a tick. */
const waitMillis = 29_800

/**
 * True if the client may have a second session at this connection. Since the last rest, it must have asked a node whose
 * wait for a member had ended, or have begun a session while that node was cut off. Or its move has broken off, and the
 * wait of that node has ended before the link was back: a copy that was sent to an overdue member is a donor (REPLACE).
 */
const mayHaveTwo = ({ history }: Run, { id, visits }: Client, visit: Visit): boolean => {
  const since = history.rests.findLast((rest) => rest < visit.askedAt) ?? 0
  const wasGivenUp = history.failedMoves.some(({ at, clientId, node }) =>
    clientId === id && at > since && history.missedFrom(node, waitMillis, at, servedBy(visit))
  )
  if (wasGivenUp) return true
  const first = visits.findIndex(({ acceptedAt }) => acceptedAt < Infinity)
  return visits.slice(0, visits.indexOf(visit) + 1).some(({ askedAt, node, terms }, at) => {
    const until = servedBy(visits[at])
    const begins = at <= first || terms.cleanStart || !visits[at - 1].terms.isDurable
    const isApart = (["cut", "freeze"] as const).some((cause) =>
      history.wereApartBy(cause, [node, "*"], askedAt - catchUpMillis, until)
    )
    return until > since && (history.hadMissed(node, waitMillis, askedAt, until) || (begins && isApart))
  })
}

const wasOnLostDisk = ({ history }: Run, client: Client, visit: Visit): boolean => {
  const before = accepted(client).findLast(({ askedAt }) => askedAt < visit.askedAt)
  return history.lostDisks.some((disk) =>
    disk.hadSession(client.id) && (before?.askedAt ?? 0) < disk.at && disk.at < visit.acceptedAt
  )
}

/** A node empties its outbox when the member returns with another store. True if the client had not subscribed by then. */
const cameTooLate = ({ history }: Run, client: Client, sent: Sent): boolean =>
  history.lostDisks.some((disk) => {
    const again = client.visits.find(({ subscribedAt }) => subscribedAt > disk.at && subscribedAt < Infinity)
    const until = (again?.subscribedAt ?? Infinity) + latencyMillis
    return disk.hadSession(client.id) && (sent.routedAt ?? sent.at) <= until &&
      sent.acknowledgedAt > disk.at - catchUpMillis &&
      history.givenUp.some(({ at, member }) => member === disk.node && at > disk.at && at <= until + catchUpMillis)
  })

/** The connections on which the client may have got another session than it had before. */
export const breaksOf = (run: Run, client: Client) => {
  const breaks: Array<{ visit: Visit; from: number; limit: Limit }> = []
  let from = Infinity
  // A node may serve a CONNECT long after the client has given it up. Its session then replaces the client's own.
  let doubtedUntil = 0
  for (const visit of client.visits) {
    const isApart = isCutOff(run, client, visit)
    if (isApart || visit.askedAt < doubtedUntil) from = Math.min(from, visit.askedAt)
    if (isApart && visit.acceptedAt === Infinity) doubtedUntil = run.history.rests.find((at) => at > visit.askedAt) ?? 0
    if (visit.acceptedAt === Infinity) continue
    if (!visit.sessionPresent) breaks.push({ visit, from: Math.min(from, visit.askedAt), limit: "new session" })
    else if (from < Infinity) breaks.push({ visit, from, limit: "older session" })
    from = Infinity
  }
  return breaks.filter(({ limit, visit }, at) =>
    run.mode.limits.includes(limit) &&
    (at === 0 || visit.terms.cleanStart || mayHaveTwo(run, client, visit) || wasOnLostDisk(run, client, visit))
  )
}

/**
 * A node that has just thawed cannot tell how old a CONNECT is. So the session that it resumes still counts as the older
 * one, and the client gets the other session later.
 */
const followsFreeze = ({ history }: Run, { askedAt, node }: Visit): boolean =>
  history.wereApartBy("freeze", [node, "*"], askedAt - catchUpMillis, askedAt)

/** True if the client took the message for a repetition, because another session had used its packet identifier. */
export const wasMistaken = (run: Run, client: Client, payload: string): boolean =>
  client.ignored.some((delivery) =>
    delivery.payload === payload &&
    breaksOf(run, client).some(({ from, limit }) => limit === "older session" && from <= delivery.at)
  )

/** The causes of an outage that nobody has planned. */
const failures = ["cut", "freeze", "down"] as const

/**
 * True if a later message of this publisher may overtake `earlier` on the way to the client, which has got it at `until`.
 * The publisher must have moved, and either before its acknowledgement, or a node on the way was out of reach. A
 * planned stop counts only for the node of the earlier message.
 */
export const mayOvertake = (
  { history }: Run,
  { visits }: Client,
  [earlier, later]: readonly [Sent, Sent],
  until: number
): boolean => {
  const nodesOf = (...messages: ReadonlyArray<Sent>) =>
    new Set(messages.flatMap((sent) => sent.visits.map(({ node }) => node)))
  if (nodesOf(earlier, later).size === 1) return false
  if (earlier.acknowledgedAt === Infinity || nodesOf(earlier).size > 1) return true
  const from = earlier.at - catchUpMillis
  const first = Math.max(0, visits.findLastIndex(({ acceptedAt }) => acceptedAt < from))
  return history.wasUnreachable(earlier.visits[0].node, [...failures, "stop"], from, until) ||
    history.wasUnreachable(later.visits[0].node, failures, earlier.at, later.at) ||
    visits.slice(first).some(({ askedAt, node }) =>
      askedAt <= until && history.wasUnreachable(node, failures, from, until)
    )
}

export const checkSession = (run: Run, client: Client): ReadonlyArray<Finding> =>
  accepted(client).flatMap((visit, index) => {
    if (index === 0 || visit.sessionPresent) return []
    const isExcused = mayHaveTwo(run, client, visit)
    const text = `${client.id} has lost its session at ${visit.acceptedAt.toFixed()}`
    return [{
      kind: "session",
      text,
      excuse: isExcused ? "new session" : wasOnLostDisk(run, client, visit) ? "lost disk" : undefined
    }]
  })

/** The operator learns of each session that is replaced, and of no other. */
const checkAlert = (run: Run, client: Client): ReadonlyArray<Finding> => {
  const { history: { givenUp, lostDisks, replaced }, mode } = run
  const ownDisks = lostDisks.filter((disk) => disk.hadSession(client.id))
  if (replaced.has(client.id)) {
    const hasCause = mode.limits.includes("new session") &&
      (ownDisks.length > 0 || client.visits.some((one) => mayHaveTwo(run, client, one)))
    return hasCause ? [] : [{ kind: "alert", text: `${client.id} is reported as replaced` }]
  }
  // The alert about a member that has returned empty stands for all its sessions.
  if (ownDisks.some((disk) => givenUp.some(({ at, member }) => member === disk.node && at > disk.at))) return []
  const hasLost = client.visits.every(({ terms }) => terms.isDurable && !terms.cleanStart && !terms.expirySeconds) &&
    accepted(client).slice(1).some(({ sessionPresent }) => !sessionPresent)
  return hasLost ? [{ kind: "alert", text: `${client.id} has lost its session without an alert` }] : []
}

/** Stops and leaves, as in a rolling upgrade, cause no notification. An alert becomes one after the delay of its kind. */
const checkMaintenance = ({ clients, history, plan: { faults, final }, site, world }: Run): ReadonlyArray<Finding> =>
  ![...faults, ...final === undefined ? [] : [final]].every((fault) => plannedFaults.includes(fault))
    ? []
    : history.alerts
      // Some runs fill the historian's queue, or let messages of the stream expire, on purpose. Their small limit can also
      // fill the group that has no members.
      .filter(({ alert: { kind, subject } }) =>
        !["queue_full historian0", "receiver_full $share/clerks/mail"].includes(`${kind.name} ${subject}`) ||
        !site.flags["queue.max_bytes"]
      )
      .filter(({ alert }) =>
        alert.kind.name !== "reader_behind" || Number.parseInt(site.flags["streams.kept.max_age"]) > world.now
      )
      // loads/letters.ts lets a session expire, and leaves a group without members.
      .filter(({ alert: { kind } }) =>
        (kind !== abandonedSessions && kind.name !== "session_expiring") ||
        !clients.some(({ terms }) => terms.expirySeconds)
      )
      .filter(({ alert: { kind, subject } }) =>
        kind.name !== "session_lost" || !clients.some(({ id, terms }) => id === subject && terms.expirySeconds)
      )
      .filter(({ alert }) => `${alert.kind.name} ${alert.subject}` !== "session_lost $share/clerks/mail")
      .filter(({ alert, from, until }) => Math.min(until, world.now) - from >= (alert.kind.delayMillis ?? 0))
      .map(({ alert: { detail, kind }, node }) => ({
        kind: "alert",
        text: `${node} notifies of ${kind.name}: ${detail}`
      }))

/** At the end, each node reports the members that are lost for good, also after their adoption, and no others. */
const checkLostMembers = ({ database, history, running }: Run): ReadonlyArray<Finding> =>
  running.flatMap(({ broker, name }) => {
    const reported = broker.services.log.alerts.active
      .flatMap(({ kind, subject }) => kind === memberDown || kind === memberStopped ? subject : [])
    // Without a database, the run has removed them.
    const lost = database === undefined ? [] : [...history.lost.keys()]
    const unreported = lost.filter((one) => !reported.includes(one))
    // A node that has joined replaces one.
    const joined = history.joined.size
    return [
      ...unreported.slice(joined).map((one) => `${name} has no alert about the lost ${one}`),
      ...reported.filter((one) => !lost.includes(one)).map((one) => `${name} still misses ${one}`)
    ].map((text) => ({ kind: "alert", text }) as const)
  })

/** Messages of one publisher that a client has to get in this order. */
export interface Flow {
  readonly publisher: Client
  readonly sent: ReadonlyArray<Sent>
}

const flowsTo = ({ publishers }: Run, { topicFilter }: Client): ReadonlyArray<Flow> =>
  publishers.filter(({ id }) => topicFilter === "data/+" || topicFilter === `data/${id}`)
    .map((publisher) => ({ publisher, sent: publisher.sent }))

/** After session present 0, the client may need further connections to subscribe. */
export const subscribedAgainAt = ({ visits }: Client, visit: Visit): number =>
  (visits.find((one) => one.askedAt >= visit.askedAt && one.subscribedAt < Infinity) ?? visit).subscribedAt +
  latencyMillis

export const checkMessages = (run: Run, client: Client, flows: ReadonlyArray<Flow>): ReadonlyArray<Finding> => {
  const { history } = run
  const findings: Array<Finding> = []
  const deliveries = Map.groupBy(client.received, ({ payload }) => payload)
  const indexes = new Map(client.received.map((delivery, index) => [delivery, index]))
  const breaks = breaksOf(run, client)
  const breakWithin = (among: typeof breaks, from: number, until: number) =>
    among.find(({ visit }) => visit.acceptedAt >= from && visit.acceptedAt <= until)?.limit

  const excuseLoss = (sent: Sent): Limit | undefined => {
    if (history.lostDisks.some((disk) => disk.hadAlone([client.id], sent))) return "lost disk"
    if (wasRewound(run, sent)) return "lost commits"
    if (wasMistaken(run, client, sent.payload)) return "older session"
    for (const { from, limit, visit } of breaks) {
      if (limit !== "new session") continue
      if (sent.acknowledgedAt >= from && (sent.routedAt ?? sent.at) <= subscribedAgainAt(client, visit)) return limit
    }
    return cameTooLate(run, client, sent) ? "new session" : undefined
  }

  /** `earlier` has arrived after `later`, with this delivery. */
  const excuseOrder = (earlier: Sent, later: Sent, { at }: Delivery): Limit | undefined => {
    // The messages of the other session come when its node can be reached again.
    const broken = breaks.findLast(({ from }, index) =>
      index > 0 && from <= at && !history.rests.some((rest) => rest > from && rest < earlier.at)
    )
    if (broken !== undefined) return broken.limit
    if (mayOvertake(run, client, [earlier, later], at)) return "moving publisher"
    const since = history.rests.findLast((rest) => rest < earlier.at) ?? 0
    const moves = client.visits
      .map(({ askedAt, node }, index, all) => ({ askedAt, node, former: all[index - 1]?.node ?? node }))
      .filter(({ askedAt, former, node }) => former !== node && askedAt >= since && askedAt <= at)
    const isMeanwhile = (move) => move.clientId === client.id && move.at >= since && move.at <= at
    const isInterrupted = history.failedMoves.some(isMeanwhile) &&
      moves.some(({ askedAt, former, node }) => history.wereApart(former, node, askedAt, at))
    if (isInterrupted || history.stalledMoves.some(isMeanwhile)) return "interrupted move"
    const origin = earlier.visits[0].node
    // A cut lasts until the link is back, which can take a whole back-off.
    const isSilent = moves.some(({ askedAt, former }) => {
      const from = Math.min(askedAt - catchUpMillis, history.unlinkedSince(former, origin, askedAt))
      return (["cut", "freeze"] as const).some((cause) => history.wereApartBy(cause, [former, origin], from, at))
    })
    const isSlow = history.missedBarriers.some((one) => one.node === origin && isMeanwhile(one))
    // Each outbox stores by itself. So a crash can keep a later message for the new node, and the publisher must repeat
    // the earlier one for the former node.
    const isRepeated = earlier.visits.length > 1 &&
      moves.some(({ askedAt }) => history.wasUnreachable(origin, ["down"], Math.max(earlier.at, askedAt), at))
    return isSilent || isSlow || isRepeated ? "silent node" : undefined
  }

  for (const { publisher, sent: messages } of flows) {
    const publisherBreaks = breaksOf(run, publisher)
    const latest = new Map<number, { sent: Sent; delivery: Delivery }>()
    for (const sent of messages) {
      const all = deliveries.get(sent.payload) ?? []
      const [delivery] = all
      if (delivery === undefined) {
        if (sent.acknowledgedAt === Infinity) continue
        findings.push({ kind: "lost", text: `${client.id} lacks ${sent.payload}`, excuse: excuseLoss(sent) })
        continue
      }
      for (let index = 1; sent.qos === 2 && index < all.length; index++) {
        const excuse = breakWithin(breaks, all[index - 1].at + 0.001, all[index].at) ??
          breakWithin(publisherBreaks, sent.at + 0.001, sent.visits.at(-1).acceptedAt) ??
          breaks.find(({ limit, visit }) =>
            limit === "older session" && visit === all[index - 1].visit && followsFreeze(run, visit)
          )?.limit
        findings.push({ kind: "duplicate", text: `${client.id} got ${sent.payload} twice`, excuse })
      }
      const before = latest.get(sent.qos)
      if (before === undefined || indexes.get(before.delivery) < indexes.get(delivery)) {
        latest.set(sent.qos, { sent, delivery })
        continue
      }
      const excuse = excuseOrder(before.sent, sent, before.delivery)
      findings.push({ kind: "order", text: `${client.id} got ${sent.payload} before ${before.sent.payload}`, excuse })
    }
    // A tail of messages may come again, but no message without the later ones.
    const arrived = messages.filter(({ acknowledgedAt, payload, qos }) =>
      qos === 1 && acknowledgedAt < Infinity && deliveries.has(payload)
    )
    for (const [index, later] of arrived.slice(1).entries()) {
      const earlier = arrived[index]
      const [first, ...repeats] = deliveries.get(earlier.payload)
      const last = repeats.at(-1) ?? first
      if (last === first || indexes.get(last) < indexes.get(deliveries.get(later.payload).at(-1))) continue
      const text = `${client.id} got ${earlier.payload} again without ${later.payload}`
      findings.push({ kind: "stale", text, excuse: excuseOrder(earlier, later, last) })
    }
  }
  return findings
}

/** Some member of a shared group gets each message. */
export const checkGroup = (run: Run, members: ReadonlyArray<Client>, publisher: Client): ReadonlyArray<Finding> => {
  const { history } = run
  const receivers = [members[0].topicFilter, ...members.map(({ id }) => id)]
  const received = new Set(members.flatMap((member) => member.received.map(({ payload }) => payload)))
  return publisher.sent.flatMap((sent) => {
    const { acknowledgedAt, payload } = sent
    if (acknowledgedAt === Infinity || received.has(payload)) return []
    const excuse = wasRewound(run, sent)
      ? "lost commits"
      : history.lostDisks.some((disk) => disk.hadAlone(receivers, sent))
      ? "lost disk"
      : members.some((member) => wasMistaken(run, member, payload))
      ? "older session"
      : members.every((member) => cameTooLate(run, member, sent))
      ? "new session"
      : undefined
    return [{ kind: "lost", text: `the shared group lacks ${payload}`, excuse }]
  })
}

/**
 * True if no store can have this clean start. The database and the node of the former session were down. All other
 * nodes stopped before the database was back.
 */
const isUnstored = ({ history, machines }: Run, client: Client, { acceptedAt, askedAt, terms }: Visit): boolean => {
  const former = accepted(client).findLast((visit) => visit.askedAt < askedAt)
  return !terms.isDurable && history.wasHalted(former?.node, acceptedAt, acceptedAt) &&
    history.databaseStops.some(({ from, until }) =>
      from <= askedAt && acceptedAt < until && machines.every(({ name }) => history.wasHalted(name, acceptedAt, until))
    )
}

/** A session that its client has ended must not come back. */
const checkEnd = (run: Run, client: Client): ReadonlyArray<Finding> => {
  const end = accepted(client).find(({ terms }) => terms.cleanStart)
  if (end === undefined) return []
  const next = accepted(client).find(({ askedAt }) => askedAt > end.askedAt)
  const delivery = client.received.find(({ visit }) => visit.askedAt >= end.askedAt)
  if (delivery === undefined && (end.terms.isDurable || next?.sessionPresent !== true)) return []
  // Two nodes may serve two CONNECTs in either order. The abandoned one then begins a new session, which is empty.
  const abandoned = client.visits[client.visits.indexOf(end) - 1]
  const hasRaced = abandoned?.acceptedAt === Infinity && abandoned.node !== end.node &&
    abandoned.askedAt > end.askedAt - catchUpMillis
  if (delivery === undefined && hasRaced) return []
  // A node that was cut off may serve an abandoned CONNECT after the end, and so begin an empty session.
  const isEmpty = delivery === undefined &&
    client.visits.some(({ acceptedAt, askedAt, node }) =>
      acceptedAt === Infinity && askedAt < end.askedAt &&
      run.history.wereApart(node, "*", end.askedAt - catchUpMillis, end.acceptedAt)
    )
  const isOlder = isEmpty || breaksOf(run, client).some(({ from }) => from > end.askedAt)
  const text = `${client.id} got ${delivery?.payload ?? "session present 1"} after the end of its session`
  if (isUnstored(run, client, end)) return [{ kind: "revived", text, excuse: "unstored end" }]
  const excuse = isOlder ? "older session" : clockExcuse(run, end)
  return [{ kind: "revived", text, excuse }]
}

const checkStatus = (run: Run, device: Client): ReadonlyArray<Finding> =>
  run.watchers.flatMap(({ received, visit }) => {
    const status = received.findLast(({ topic }) => topic === device.terms.willTopic)?.payload
    if (status === (device.isConnected ? "online" : "offline")) return []
    return [{
      kind: "status",
      text: `${device.id} is wrongly ${status} on ${visit.node}`,
      excuse: clockExcuse(run, accepted(device).at(-1))
    }]
  })

/** A connection that began after the next rest is later than all others, whatever the clocks say. */
const clockExcuse = ({ history }: Run, { askedAt }: Visit): Limit | undefined =>
  history.clockChanges.some(({ at }) =>
      history.wereApart("*", "*", at, at + catchUpMillis) && !history.rests.some((rest) => rest > at && rest < askedAt)
    )
    ? "clock set"
    : undefined
