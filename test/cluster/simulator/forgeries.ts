// Tests the checker. Each case takes the history of a good run, erases, repeats or reorders deliveries, and says what
// the checker has to find. An excuse must cover its own situation, and nothing beside it or after it.
import assert from "node:assert/strict"
import type { Delivery, Sent, Visit } from "./Client.ts"
import { type Limit, limits, modes } from "./modes.ts"
import { replacePlatform } from "./platform.ts"

replacePlatform(undefined)
const { findAll } = await import("./check.ts")
const { delayed } = await import("./loads/delayed.ts")
const { follows } = await import("./loads/settings.ts")
const { streams } = await import("./loads/streams.ts")
const { Run } = await import("./Run.ts")

const violation = "violation"
const covered = new Set<Verdict>()

const violationsOf = (run) => findAll(run).filter(({ excuse }) => excuse === undefined)

/** Plays the first good run that suits. A reader loses messages with a disk in about one run of 15. */
const play = async (finalFaults: ReadonlyArray<string>, loads, suits?: (run) => boolean) => {
  for (let seed = 1; seed <= 200; seed++) {
    const run = new Run({ ...modes.gossip, faults: [], finalFaults }, loads, seed)
    await run.play()
    if (violationsOf(run).length === 0 && suits?.(run) !== false) return run
  }
  throw new Error("no run suits")
}

type Verdict = Limit | typeof violation | "no finding"

/** `change` may alter the lists of the history and of the clients. This undoes it afterwards. */
const forge = (run, name: string, kind: string, expected: Verdict, change: () => void): void => {
  const lists = [run.history, ...run.clients, ...run.watchers].flatMap(Object.values).filter(Array.isArray)
  const copies = lists.map((list) => [...list])
  const known = new Set(findAll(run).map(({ text }) => text))
  change()
  const found = findAll(run).filter((one) => one.kind === kind && !known.has(one.text))
  const verdicts = found.length === 0 ? ["no finding"] : found.map(({ excuse }) => excuse ?? violation)
  assert.deepEqual([...new Set(verdicts)], [expected], name)
  lists.forEach((list, index) => list.splice(0, Infinity, ...copies[index]))
  covered.add(expected)
  console.log(`passed: ${name}`)
}

const erase = (list: Array<Delivery>, isGone: (one: Delivery) => boolean) =>
  void list.splice(0, Infinity, ...list.filter((one) => !isGone(one)))

// --- A lost disk ---

const isExcused = ({ excuse, text }) => excuse === "lost disk" && text.startsWith("reader")
const lossy = await play(["lost machine"], [streams], (run) => findAll(run).some(isExcused))
covered.add("lost disk")
const readers = lossy.clients.filter(({ id }) => id.startsWith("reader"))
const [{ at: lostAt }] = lossy.history.lostDisks
const sentAt = new Map<string, number>(lossy.publishers.flatMap(({ sent }) => sent.map((one) => [one.payload, one.at])))
const restedAt = lossy.history.rests.find((at) => at > lostAt)

for (const clients of [...lossy.subscribers.map((one) => [one]), lossy.members]) {
  const isLate = ({ payload }) => sentAt.get(payload) > restedAt
  if (!clients.some(({ received }) => received.some(isLate))) continue
  forge(lossy, `${clients[0].id} gets nothing after a lost disk`, "lost", violation, () => {
    for (const { received } of clients) erase(received, isLate)
  })
}
for (const { id, received } of readers) {
  const notices = received.filter(({ topic }) => topic.startsWith("$SYS/"))
  if (!findAll(lossy).some((one) => isExcused(one) && one.text.startsWith(id))) continue
  forge(lossy, `${id} has no notice of a lost disk`, "lost", violation, () => {
    erase(received, (one) => notices.includes(one))
  })
}

// A node with a new disk has not got the earlier changes of settings. Each other node has, and so has this one after a rest.
const [{ node: emptied }] = lossy.history.lostDisks
const earlierChange = { node: emptied, value: 1, at: 0, acknowledgedAt: 1 }
assert.equal(follows(lossy, { node: emptied, at: lostAt + 1 }, earlierChange), false)
assert.equal(follows(lossy, { node: "other", at: lostAt + 1 }, earlierChange), true)
assert.equal(follows(lossy, { node: emptied, at: restedAt + 1 }, earlierChange), true)

// --- A delayed message that comes early ---

const timed = await play(["leave"], [delayed])
const timer = timed.clients.find(({ id, sent }) => id.startsWith("timer") && sent.length > 0)
/** A step of the clock in hours, and the seconds from it to a crash. */
const steps = [[2, 1, "no finding"], [0.5, 1, violation], [-2, 1, violation], [2, 6, violation]] as const
for (const [hours, seconds, expected] of steps) {
  const name = `a delayed message is an hour early after a step of ${hours} h, and a crash ${seconds} s later`
  forge(timed, name, "early", expected, () => {
    const { at, topic } = timer.sent[0]
    timer.sent[0] = { ...timer.sent[0], topic: topic.replace(/\d+/, (delay) => `${Number(delay) + 3_600}`) }
    timed.history.clockChanges.push({ node: "forged", at, millis: hours * 3_600_000 })
    timed.history.outages.push({ one: "forged", other: "forged", cause: "down", from: at + seconds * 1_000, until: 0 })
  })
}

// --- The other excuses. Their situations are written into the end of a run without faults. ---

const run = await play([], [])
const { devices: [device], history, watchers: [watcher], world } = run
const [client] = run.subscribers.filter(({ topicFilter }) => topicFilter !== "data/+" && topicFilter !== "data/pub0")
const publisher = run.publishers.find(({ id }) => client.topicFilter === `data/${id}`)
const home = client.visit.node
const [near, far] = ["a", "b", "c"].filter((name) => name !== home)
const start = world.now

const visitOf = ({ terms }, node: string, at: number, sessionPresent = true): Visit => {
  const askedAt = start + at
  return {
    node,
    terms,
    askedAt,
    acceptedAt: askedAt + 10,
    subscribedAt: askedAt + 20,
    endedAt: Infinity,
    sessionPresent
  }
}
const connect = (node: string, at: number, sessionPresent = true) =>
  client.visits.push(visitOf(client, node, at, sessionPresent))
const outage = (one: string, other: string, cause: string, from: number, until: number) =>
  history.outages.push({ one, other, cause, from: start + from, until: start + until })
const rest = (at: number) => history.rests.push(start + at)
const publish = (at: number, qos: 1 | 2, nodes = [far]): Sent => {
  const visits = nodes.map((node) => visitOf(publisher, node, at - 20))
  const sent = { payload: `forged#${at}`, qos, at: start + at, acknowledgedAt: start + at + 5, visits }
  publisher.sent.push(sent)
  return sent
}
const deliver = (at: number, ...messages: ReadonlyArray<Sent>) =>
  messages.forEach(({ payload }, index) =>
    client.received.push({ payload, at: start + at + index, visit: client.visit })
  )

const reorder = (at: number, first = [far], second = [far]) =>
  deliver(at + 1_000, ...[publish(at, 1, first), publish(at + 100, 1, second)].reverse())

/** Each happens within the 5 s after this time. */
const forgeries = {
  lost: (at: number) => void publish(at, 1),
  duplicate: (at: number) => {
    const sent = publish(at, 2)
    deliver(at + 100, sent, sent)
  },
  order: (at: number) => reorder(at, [far], [near]),
  stale: (at: number) => {
    const [earlier, later] = [publish(at, 1), publish(at + 100, 1)]
    deliver(at + 200, earlier, later, earlier)
  },
  session: (at: number) => void connect(client.visit.node, at, false),
  status: (at: number) => {
    device.visits.push(visitOf(device, home, at))
    watcher.received.push({ topic: device.terms.willTopic, payload: "forged" })
  }
}

/** By default, the node has waited in vain for the one with the session. */
const moveApart = (sessionPresent: boolean, apartMillis = 31_000) => {
  outage(home, near, "cut", 1_000, 4_000)
  outage(near, home, "link", 2_000 - apartMillis, 4_000)
  connect(near, 2_000, sessionPresent)
}
const repeatAround = (situation: () => void) => () => {
  const sent = publish(500, 2)
  deliver(600, sent)
  situation()
  deliver(3_000, sent)
}

/** Each excuse with its situation, the kind that it covers, and a forgery within the situation. */
const situations: ReadonlyArray<[Limit, string, () => void, ((situation: () => void) => () => void)?]> = [
  ["new session", "duplicate", () => moveApart(false), repeatAround],
  ["older session", "duplicate", () => moveApart(true), repeatAround],
  ["interrupted move", "order", () => {
    connect(near, 2_000)
    history.stalledMoves.push({ clientId: client.id, node: home, at: start + 2_005 })
  }],
  ["silent node", "order", () => {
    outage(home, far, "cut", 1_000, 4_000)
    connect(near, 2_000)
  }],
  ["moving publisher", "order", () => outage(far, "*", "stop", 1_000, 4_000), (situation) => () => {
    situation()
    reorder(900, [far], [near])
  }],
  ["clock set", "status", () => {
    outage(home, far, "cut", 1_000, 4_000)
    history.clockChanges.push({ node: home, at: start + 2_000, millis: 60_000 })
  }, (situation) => () => {
    situation()
    forgeries.status(3_000)
  }]
]
const reorderWithin = (situation: () => void) => () => {
  situation()
  reorder(1_900)
}

for (const [kind, forgery] of Object.entries(forgeries)) {
  forge(run, `${kind} without a fault`, kind, violation, () => forgery(1_000))
}
for (const [limit, covers, situation, within = reorderWithin] of situations) {
  forge(run, `"${limit}" covers its situation`, covers, limit, within(situation))
  for (const [kind, forgery] of Object.entries(forgeries)) {
    // The new session of the situation itself has an excuse.
    if (limit === "new session" && kind === "session") continue
    forge(run, `"${limit}" does not cover ${kind} after the next rest`, kind, violation, () => {
      situation()
      rest(10_000)
      forgery(20_000)
    })
  }
}

for (const isPresent of [false, true]) {
  const repeat = repeatAround(() => moveApart(isPresent, 29_000))
  forge(
    run,
    `a message repeats within the wait, with session present ${Number(isPresent)}`,
    "duplicate",
    violation,
    repeat
  )
}
forge(run, "a session is new within the wait", "session", violation, () => moveApart(false, 29_000))
forge(run, "a session is replaced without an alert", "alert", violation, () => moveApart(false))

forge(run, "a message for a member that has been away for long is lost", "lost", violation, () => {
  outage(far, home, "link", -70_000, 4_000)
  history.givenUp.push({ node: far, member: home, at: start + 3_000 })
  forgeries.lost(2_000)
})

forge(run, "a session is new after its node's freeze", "session", violation, () => {
  outage(near, "*", "freeze", -70_000, 1_000)
  outage(near, home, "link", 1_000, 4_000)
  connect(near, 2_000, false)
})

for (
  const [clientId, linkedAt, expected] of [
    [client.id, 31_500, "new session"],
    [client.id, 30_000, violation],
    ["other", 31_500, violation]
  ] as const
) {
  const name = `a session is new after a broken move of ${clientId}, whose link is back after ${linkedAt - 1_000} ms`
  forge(run, name, "session", expected, () => {
    history.failedMoves.push({ clientId, node: home, at: start + 1_000 })
    outage(home, near, "link", 1_000, linkedAt)
    connect(near, 32_000, false)
  })
}
for (const [acceptedAt, expected] of [[31_100, "new session"], [30_000, violation]] as const) {
  forge(run, `a CONNECT waits until ${acceptedAt - 1_000} ms after a broken move`, "session", expected, () => {
    history.failedMoves.push({ clientId: client.id, node: home, at: start + 1_000 })
    outage(home, near, "link", 1_000, 31_500)
    client.visits.push({ ...visitOf(client, far, 29_000, false), acceptedAt: start + acceptedAt })
  })
}

forge(run, "a publisher moves before its acknowledgement", "order", "moving publisher", () => {
  reorder(2_000, [far, near], [near])
})
for (const [nodes, expected] of [[[far], violation], [[far, far], "silent node"]] as const) {
  forge(run, `the publisher's node is down during a move, after ${nodes.length} PUBLISH`, "order", expected, () => {
    outage(far, "*", "down", 1_950, 2_500)
    connect(near, 2_000)
    reorder(1_800, [...nodes])
  })
}
for (
  const [cause, linkedAt, expected] of [
    ["cut", 2_300, "silent node"],
    ["cut", 1_400, violation],
    ["stop", 2_300, violation]
  ] as const
) {
  forge(
    run,
    `a session moves at 2000 ms, and a link is back at ${linkedAt} after a ${cause}`,
    "order",
    expected,
    () => {
      outage(home, far, cause, 100, 1_200)
      outage(home, far, "link", 500, linkedAt)
      connect(near, 2_000)
      reorder(1_900)
    }
  )
}
for (const [cause, expected] of [["stop", violation], ["down", "moving publisher"]] as const) {
  forge(run, `a publisher moves during an outage of the subscriber's node: ${cause}`, "order", expected, () => {
    outage(home, "*", cause, 1_000, 2_500)
    for (const node of [near, far]) outage(node, home, "link", 1_000, 2_600)
    reorder(2_000, [far], [near])
  })
}
for (
  const [cause, linkedAt, expected] of [
    ["down", 2_300, "moving publisher"],
    ["down", 1_900, violation],
    ["stop", 2_300, violation]
  ] as const
) {
  forge(
    run,
    `a publisher moves at 2000 ms to a node whose link is back at ${linkedAt}: ${cause}`,
    "order",
    expected,
    () => {
      outage(near, "*", cause, 100, 1_200)
      outage(home, near, "link", 500, linkedAt)
      reorder(2_000, [far], [near])
    }
  )
}

const [quitter] = run.quitters
const unstored = { isDurable: false, databaseFrom: 1_000, databaseUntil: 5_000, formerFrom: 1_500, survivor: "" }
for (
  const [name, change, expected] of [
    ["no store can have its end", {}, "unstored end"],
    ["its successor is persistent", { isDurable: true }, violation],
    ["the database ran at its end", { databaseFrom: 2_500 }, violation],
    ["the database was back before the stops", { databaseUntil: 2_500 }, violation],
    ["its node ran at its end", { formerFrom: 2_500 }, violation],
    ["one node never stopped", { survivor: far }, violation]
  ] as const
) {
  forge(run, `a session returns, and ${name}`, "revived", expected, () => {
    const { databaseFrom, databaseUntil, formerFrom, isDurable, survivor } = { ...unstored, ...change }
    const visit = (node: string, at: number, terms = { cleanStart: false, isDurable: true }) =>
      visitOf({ terms }, node, at)
    quitter.visits.splice(0, Infinity, visit(home, 0), visit(near, 2_000, { cleanStart: true, isDurable }))
    quitter.visits.push(visit(near, 8_000))
    quitter.received.push({ payload: "forged", at: start + 8_100, visit: quitter.visits.at(-1) })
    history.databaseStops.push({ from: start + databaseFrom, until: start + databaseUntil })
    outage(home, "*", "down", formerFrom, 6_000)
    for (const { name } of run.machines) if (name !== survivor) outage(name, "*", "stop", 3_000, 6_000)
  })
}

assert.deepEqual(limits.filter((limit) => !covered.has(limit)), [], "each excuse has a case")
process.exit(0)
