// Random histories of the queues and limits for publishers without a socket, of the store's quota, and of the sums of
// workers. Each test compares the structure with a simple model after every step.
import { nobodyKnown } from "../../../src/access/rules/Rule.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { MessageStream } from "../../../src/manage/messages/MessageStream.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { WorkerTotals } from "../../../src/metrics/WorkerTotals.ts"
import { Message } from "../../../src/mqtt/Message.ts"
import { ReasonCode } from "../../../src/mqtt/ReasonCode.ts"
import { PublishQueue } from "../../../src/broker/publish/PublishQueue.ts"
import { SpaceBudget } from "../../../src/store/SpaceBudget.ts"
import { fakePublish, SlowRules, sourceOf } from "../../broker/publish/fakes.ts"
import { rule, same, sum } from "../../support/invariants/rule.ts"
import { history, takeOne } from "./histories.ts"
import { PrincipalRates } from "../../../src/manage/messages/PrincipalRates.ts"
import { PrincipalPermissions } from "../../../src/manage/messages/PrincipalPermissions.ts"

const messageOn = (topic, size = 1) =>
  Message.make({ topic, payload: Buffer.alloc(size), qos: 1, retain: false, publisher: "p", properties: null, now: 0 })

history(
  "PrincipalRates keeps its bound, and a crowd of principals does not free a fast one from its rate",
  (random) => {
    const rates = new PrincipalRates({ counters: new Counters(), log: { about: () => {} } })
    const limits = { messageRate: 10, messageBurst: 0, byteRate: 0, byteBurst: 0 }
    const settings = { http: { maxPublishRate: 20 }, limits }
    const user = (name) => ({ name, role: "user", subject: nobodyKnown(name) })
    const fast = [
      { principal: user("fast"), rate: 10, taken: 0 },
      { principal: { ...user("fast"), role: "publisher", keyName: "fast" }, rate: 20, taken: 0 }
    ]
    return (now) => {
      same(rates.excessOf(user(`user ${now}`), settings, 1, 1, now), undefined, "the excess of a new principal")
      const one = random.one(fast)
      const allowed = one.rate * (1 + now / 1_000)
      if (rates.excessOf(one.principal, settings, 1, 1, now) === undefined) {
        rule(
          ++one.taken <= allowed,
          "the rate holds"
        )
      } else rule(one.taken > allowed - 2, "a principal gets its rate")
      rule(rates.byPrincipal.size <= 10_000, "the number of principals is limited")
    }
  },
  { seeds: 2, steps: 11_000 }
)

history("PrincipalPermissions keeps its bound, and gives each request its own permissions", (random) => {
  const kept = new PrincipalPermissions({ rules: {}, settings: defaultSettings })
  const requests = []
  return (now) => {
    const subject = {
      ...nobodyKnown(random.chance(2) ? "frequent" : `client ${now}`),
      userName: random.one(["ann", undefined]),
      address: random.one(["10.0.0.1", "10.0.0.2"]),
      superuser: random.chance(10)
    }
    const permissions = kept.take(subject)
    rule(requests.every((other) => other[1] !== permissions), "two requests never share permissions")
    same(JSON.stringify(permissions.subject), JSON.stringify(subject), "the subject of the permissions")
    requests.push([subject, permissions])
    while (requests.length > random.below(10)) kept.giveBack(...takeOne(random, requests))
    rule(kept.idle.size <= 1_000, "the number of kept permissions is limited")
  }
}, { seeds: 3, steps: 3_000 })

history("MessageStream keeps its bound, reports each gap where it is, and follows the present rules", (random) => {
  const maxBytes = 300 + random.below(3_000)
  const groups = { wakeQueuesOf: () => {} }
  const stream = new MessageStream({ groups, maxBytes: () => maxBytes, now: () => 0, onDropped: () => {} })
  const sizeOf = (entry) => typeof entry === "number" ? 0 : entry.end - entry.start + 100
  const model = []
  let denied = ""
  stream.mayRead = (topic) => topic !== denied
  return () => {
    if (random.chance(20)) denied = random.one(["", "a", "b"])
    if (random.chance(3)) {
      while (model[0]?.topic === denied) model.shift()
      const entry = stream.take()
      same(entry?.message ?? entry?.count, model.shift(), "the next entry")
    } else {
      const message = messageOn(random.one(["a", "b", "c"]), random.below(400))
      const bytes = sum(model, sizeOf)
      stream.deliver(message, {})
      if (message.topic === denied) return
      if (bytes === 0 || bytes + sizeOf(message) <= maxBytes) model.push(message)
      else model.push(typeof model.at(-1) === "number" ? model.pop() + 1 : 1)
    }
    same(stream.bytes, sum(model, sizeOf), "the size of the queue")
  }
}, { seeds: 5, steps: 4_000 })

history("PublishQueue keeps its bound and the order, and responds to each message once", (random) => {
  const [parts, rules, capacity] = [fakePublish(), new SlowRules(), 1 + random.below(6)]
  const [tasks, model, undecided] = [[], [], []]
  const scheduler = { enqueue: (task) => tasks.push(task) }
  const queue = new PublishQueue({ ...parts, scheduler }, sourceOf({ permissions: rules }), capacity)
  let refused = 0
  const push = (topic) => {
    const [isFull, isAllowed] = [model.length === capacity, !random.chance(4)]
    if (isFull || random.chance(2)) rules.respond(topic, isAllowed)
    else undecided.push([topic, isAllowed])
    if (!isFull) model.push(topic)
    queue.push(messageOn(topic), ({ reasonCode }) => {
      if (isFull) refused++
      else same(topic, model.shift(), "the completed message")
      const decided = isAllowed ? ReasonCode.Success : ReasonCode.NotAuthorized
      same(reasonCode, isFull ? ReasonCode.QuotaExceeded : decided, "the reason code")
      same(parts.steps.splice(0).join(), isAllowed && !isFull ? `router ${topic}` : "", "the routed message")
    })
  }
  return (now) => {
    if (random.chance(2)) push(`t/${now}`)
    if (random.chance(3) && undecided.length > 0) rules.respond(...takeOne(random, undecided))
    if (random.chance(2)) tasks.shift()?.run()
    same(queue.size, model.length, "the number of waiting messages")
    same(tasks.length + rules.waiting.length, Math.min(1, model.length), "the number of wake-ups to come")
    same(parts.counters.messages_refused_publish_queue_full_total, refused, "the number of refusals")
  }
})

history("SpaceBudget logs each change once, and has space again at 5 % below the limit", (random) => {
  const [engine, journal, lines] = [{ space: { limitBytes: 100 } }, { admission: { isOverQuota: false } }, []]
  const log = { error: () => lines.push("reached"), warning: () => lines.push("below") }
  const budget = new SpaceBudget({ maxBytes: 100, engine, journal, counters: new Counters(), log })
  return () => {
    const wasOver = journal.admission.isOverQuota
    const used = engine.usedBytes = random.chance(10) ? undefined : 90 + random.below(15)
    budget.check(0)
    const isOver = used >= 100 ? true : used < 95 ? false : wasOver
    same(journal.admission.isOverQuota, isOver, `the state at ${used} bytes`)
    same(lines.splice(0).join(), isOver === wasOver ? "" : isOver ? "reached" : "below", "the log")
  }
})

history("WorkerTotals counts each reported event once while workers restart or do not respond", (random) => {
  const start = 100_000
  const totals = new WorkerTotals(start)
  // A worker that started at 0 is older than the first worker. Its earlier events do not count.
  const workers = [1, 2, 3].map((number) => ({ number, startedAt: random.one([0, start]), count: 0, total: 0 }))
  return (now) => {
    const worker = random.one(workers)
    if (random.chance(8)) Object.assign(worker, { startedAt: start + 1 + now, count: 0, reported: 0 })
    const value = worker.count += random.below(10)
    const responds = !random.chance(4)
    if (responds) {
      worker.total += value - (worker.reported ?? (worker.startedAt === 0 ? value : 0))
      worker.reported = value
    }
    const families = [
      { name: "events", type: "counter", across: "sum", samples: [{ labels: {}, value }] },
      { name: "times", type: "histogram", across: "sum", samples: [{ labels: {}, value, buckets: [value] }] }
    ]
    const [events, times] = responds
      ? totals.take(worker.number, worker.startedAt, families)
      : totals.missing(worker.number)
    same(events?.samples[0].value ?? 0, worker.total, "the counter")
    same(times?.samples[0].buckets[0] ?? 0, worker.total, "the bucket of the histogram")
  }
})
