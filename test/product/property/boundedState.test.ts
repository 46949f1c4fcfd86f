// Random histories of the small structures that limit what clients can make grow. Each test checks the invariant in the
// first lines of the structure's file after every step.
import { describe } from "vitest"
import { RefusalCache } from "../../../src/access/authentication/Authentication.ts"
import { FailureGuard } from "../../../src/access/authentication/FailureGuard.ts"
import { Flapping } from "../../../src/access/bans/Bans.ts"
import { Breaker } from "../../../src/access/http/Breaker.ts"
import { linkMinutes, LoginLinks } from "../../../src/access/keys/LoginLinks.ts"
import { AskedRules, awaited } from "../../../src/access/rules/AskedRules.ts"
import { ChunkMailbox } from "../../../src/broker/connection/takeFrames.ts"
import { FirstRows } from "../../../src/manage/server/pageResponse.ts"
import { RecentEvents } from "../../../src/manage/clients/ClientTroubles.ts"
import { Traffic } from "../../../src/manage/topicTree/Traffic.ts"
import { LastLines } from "../../../src/metrics/EventLog.ts"
import { bucketMillis, Histogram } from "../../../src/metrics/Histogram.ts"
import { MarkTrail } from "../../../src/mqtt/bridgeMark.ts"
import { TopicTable } from "../../../src/mqtt/TopicTable.ts"
import { RestartLimit } from "../../../src/base/otp/Supervisor.ts"
import { SeenMessages } from "../../../src/broker/publish/BridgeMarks.ts"
import { TraceQueue } from "../../../src/features/trace/TraceQueue.ts"
import { rule, same, sum } from "../../support/invariants/rule.ts"
import { history } from "./histories.ts"

describe("access control", () => {
  history("FailureGuard keeps its bound, and never pauses a client that repeats one password", (random) => {
    const guard = new FailureGuard({
      failuresPerAddress: 2,
      failuresPerClientId: 3,
      failureWindowMillis: 20,
      failurePauseMillis: 10,
      failuresRemembered: 4
    })
    return (now) => {
      const number = random.below(6)
      const client = { address: `10.0.0.${number}`, clientId: `client ${number}` }
      const pauses = guard.failed(client, number === 0 ? "old" : `${now}`, now)
      if (number === 0) same(guard.pauseOf(client, now), undefined, "the pause for one repeated password")
      if (pauses.length > 0) rule(guard.pauseOf(client, now + 9) !== undefined, "a pause lasts for its time")
      rule(guard.size <= 8, "failures_remembered holds for both tables")
    }
  })

  history("RefusalCache keeps the latest refusals, and a repetition prolongs none", (random) => {
    const [capacity, ttl] = [1 + random.below(5), 1 + random.below(20)]
    const memory = new RefusalCache(capacity, ttl)
    let list = []
    return (now) => {
      const key = `client ${random.below(7)}`
      list = list.filter(({ at }) => now < at + ttl)
      const known = list.find((one) => one.key === key)
      same(memory.get(key, now), known, "the remembered refusal")
      if (known !== undefined) return
      list = [...list, { key, at: now }].slice(-capacity)
      memory.put(key, list.at(-1), now)
      same(memory.size, list.length, "the number of refusals")
    }
  })

  history("Flapping forgets the client id whose window began first", (random) => {
    const flapping = new Flapping({ flappingDisconnects: 2, flappingWindowMillis: 4, flappingTracked: 3 })
    let list = []
    return (now) => {
      const clientId = `client ${random.below(6)}`
      const flaps = list.some((one) => one.clientId === clientId && now - one.since < 4)
      same(flapping.disconnected(clientId, now), flaps, "the decision about flapping")
      list = list.filter((one) => one.clientId !== clientId)
      if (!flaps) list = [...list, { clientId, since: now }].slice(-3)
      same(flapping["counts"].size, list.length, "the number of client ids")
    }
  })

  history("Breaker reports once that requests stop, and once that they start again", (random) => {
    let open = 0
    let failures = []
    const breaker = new Breaker({ failures: 2, restMillis: 3, onOpen: () => open++, onClose: () => open-- })
    return (now) => {
      const rests = failures.length >= 2 && now < failures.at(-1) + 3
      same(breaker.admits(now), !rests, "the permission for a request")
      if (rests) return
      failures = random.chance(3) ? [] : [...failures, now]
      if (failures.length === 0) breaker.succeeded()
      else breaker.failedWith("no response", now)
      same(open, Number(failures.length >= 2), "the number of reported outages without an end")
    }
  })

  history("AskedRules uses no expired result, and keeps awaited ones even above its limit", (random) => {
    let time = 0
    const cacheSize = random.below(4)
    const fetch = (_subject, questions, onResult) => {
      for (const one of questions) onResult(one, { decision: { topic: one.topic, at: time }, keeps: true })
    }
    const rules = new AskedRules({ cacheSize, cacheMillis: 3, now: () => time, fetch }, {})
    return (now) => {
      time = now
      const topics = Array.from({ length: 1 + random.below(4) }, () => `t/${random.below(5)}`)
      const results = topics.map((topic) => rules.subscribe(topic, 0))
      rules.fetch(() => {})
      topics.forEach((topic, index) => {
        const result = results[index] === awaited ? rules.subscribe(topic, 0) : results[index]
        same(result.topic, topic, "the topic of a result")
        rule(now < result.at + 3, "an expired result is never used")
      })
      rules.settle()
      rule(rules["kept"].size <= cacheSize, "authorization.cache_size holds")
    }
  })

  history("LoginLinks accepts a link once, until it expires or 100 newer ones exist", (random) => {
    let time = 0
    const pause = random.one([1_000, 20_000])
    const links = new LoginLinks(() => time)
    const made = []
    let unused = []
    return (now) => {
      time = now * pause
      made.push({ token: links.makeLink(), end: time + linkMinutes * 60_000 })
      unused = [...unused, made.at(-1)].slice(-100)
      const link = random.one(made)
      const works = unused.includes(link) && time < link.end
      same(links.use(link.token), works, "the success of a login")
      if (works) unused = unused.filter((one) => one !== link)
    }
  }, { seeds: 6, steps: 400 })
})

describe("the path of packets", () => {
  history("ChunkMailbox holds at most its capacity and one read, in order", (random) => {
    let isPaused = false
    const mailbox = new ChunkMailbox({ pause: () => isPaused = true, resume: () => isPaused = false }, 20)
    const waiting = []
    return () => {
      if (!isPaused && !random.chance(3)) {
        waiting.push(Buffer.alloc(1 + random.below(10)))
        mailbox.push(waiting.at(-1))
      } else {
        rule(mailbox.take() === waiting.shift(), "chunks keep their order")
        mailbox.workedOff()
      }
      rule(sum(waiting, ({ length }) => length) < 30, "connection.mailbox_size holds")
      rule(waiting.length > 0 || !isPaused, "an empty mailbox reads from its socket")
    }
  })

  history("TopicTable returns the right name although names share slots, and accepts no invalid one", (random) => {
    const table = new TopicTable(4)
    return () => {
      const text = Array.from({ length: 1 + random.below(3) }, () => random.one(["a", "b", "abcd", "+"])).join("/")
      let found
      try {
        found = table.lookup(Buffer.from(text), 0, text.length).text
      } catch (error) {
        found = error.reasonCode
      }
      same(found, text.includes("+") ? 0x90 : text, "the result of a lookup")
    }
  })

  history("SeenMessages recognises copies until their block is the oldest one above the limit", (random) => {
    const seen = new SeenMessages(4 * 1_024)
    let blocks = []
    return () => {
      const [series, block, offset] = [random.one(["a", "b"]), random.below(3), random.below(3)]
      const key = `${series} ${block}`
      if (!blocks.some((one) => one.key === key)) blocks = [...blocks, { key, offsets: new Set() }].slice(-4)
      const { offsets } = blocks.find((one) => one.key === key)
      const mark = {
        trail: new MarkTrail(series, " far"),
        topics: [],
        number: block * 1_024 + offset,
        salt: 0,
        high: 0,
        low: 0
      }
      same(
        seen.add(mark, 8, { publisher: "c", qos: 1, retain: false }),
        !offsets.has(offset),
        "the decision that a message is new"
      )
      offsets.add(offset)
      same(seen["blocks"].size, blocks.length, "the number of blocks")
    }
  })

  history("RestartLimit allows at most its number of restarts in any period", (random) => {
    const limit = new RestartLimit({ times: 3, withinMillis: 10 })
    const crashes = []
    return (now) => {
      if (!random.chance(3)) return
      crashes.push(now)
      same(limit.allows(now), crashes.length < 4 || crashes.at(-4) < now - 10, "the permission to restart")
    }
  })
})

describe("records for the operator", () => {
  history("Histogram counts each time in exactly one bucket", (random) => {
    const histogram = new Histogram()
    const counts = [...histogram.counts]
    return () => {
      const millis = random.one(bucketMillis) * random.one([0, 0.9, 1, 1.1, 100])
      histogram.record(millis)
      counts[bucketMillis.filter((limit) => limit < millis).length]++
      same(histogram.counts.join(), counts.join(), "the content of the buckets")
    }
  })

  history("FirstRows keeps exactly the first rows of a list", (random) => () => {
    const [limit, order] = [1 + random.below(8), random.one(["asc", "desc"])]
    const rows = new FirstRows(limit, order)
    const keys = Array.from({ length: random.below(30) }, () => random.below(50))
    keys.forEach((key, index) => {
      const position = { key, name: `${index}` }
      if (rows.accepts(position)) rows.add(position, key)
    })
    keys.sort((one, other) => order === "asc" ? one - other : other - one)
    same(rows.takeAll().join(), keys.slice(0, limit).join(), "the page")
  }, { steps: 10 })

  history("Traffic adds nothing when it is full, and an open topic keeps its latest message", (random) => {
    const clock = { now: 0 }
    const traffic = new Traffic(clock, 3_000 + random.below(5_000))
    const open = traffic.add("t/0")
    traffic.open(open)
    const size = () => traffic.topics.size + traffic.publishers.size
    return (now) => {
      clock.now = now * 10
      const [wasFull, before] = [traffic.memory.isFull, size()]
      const topic = `t/${random.chance(2) ? 0 : random.below(30)}`
      const publisher = `client ${random.below(10)}`
      traffic.count({ topic, publisher, buffer: Buffer.alloc(1), end: 1, payloadLength: 1, receivedAt: now })
      rule(!wasFull || size() === before, "http.topic_tree_memory holds")
      same(
        sum([...traffic.topics.values()], (one) => one.messages) + traffic.memory.leftOut(),
        now + 1,
        "the number of messages"
      )
      rule(open.samples.all.length <= 10, "a topic gets at most ten samples a second")
      if (topic === "t/0") same(open.samples.all.at(-1).at, now, "the time of the latest sample")
    }
  })

  history("LastLines and RecentEvents keep only their latest entries", (random) => {
    const [lines, lost] = [new LastLines(), new RecentEvents()]
    const times = []
    const timesOf = (entries) => entries.map(({ at }) => at).join()
    return () => {
      for (let left = random.below(400); left > 0; left--) {
        const at = times.length
        times.push(at)
        lines.add({ at })
        lost.add("c".repeat(random.below(300)), "10.0.0.1", { event: "refused" }, at)
      }
      same(timesOf(lines.all), times.slice(-200).join(), "the list of log lines")
      same(timesOf(lost.all), times.slice(-1_000).join(), "the list of lost connections")
      rule(lost.all.every(({ clientId }) => clientId.length <= 256), "no long client id is kept")
    }
  }, { seeds: 3, steps: 15 })

  history("TraceQueue keeps 1,000 lines and reports the number of the others", (random) => {
    const queue = new TraceQueue()
    return (now) => {
      const offered = random.below(2_000)
      for (let line = 0; line < offered; line++) if (!queue.refuses) queue.push({ kind: "sent" })
      const { sent = [], trace = [] } = Object.groupBy(queue.take(now), ({ kind }) => kind)
      same(sent.length, Math.min(offered, 1_000), "the number of lines")
      same(sum(trace, ({ text }) => Number.parseInt(text)), offered - sent.length, "the number of missing lines")
    }
  }, { seeds: 3, steps: 15 })
})
