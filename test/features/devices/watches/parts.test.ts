// The plain parts of the watches: what they select, their grace periods, and the table of topics.
import { expect, it } from "vitest"
import { watchDefaults } from "../../../../src/features/devices/settings/watches.ts"
import { Roster } from "../../../../src/features/devices/watches/Roster.ts"
import { deviceSelector, topicSelector } from "../../../../src/features/devices/watches/selection.ts"
import { Uptime } from "../../../../src/features/devices/watches/Uptime.ts"
import { WatchedTopics } from "../../../../src/features/devices/watches/WatchedTopics.ts"
import { matches } from "../../../../src/mqtt/Topic.ts"
import { failing } from "./failing.ts"

const hour = 3_600_000

it("selects the topics that a subscription would get [MQTT-4.7.2-1]", () => {
  const topics = ["a", "a/", "a/b", "a/b/c", "ab", "/a", "$x", "$x/a", "a.b", "axb", "a/\n", "a\n", "(a|b)/[c]"]
  for (const filter of ["#", "+", "+/+", "a/#", "a/+", "+/#", "/#", "$x/#", "a.b", "a", "(a|b)/[c]"]) {
    const selector = topicSelector([filter])
    expect(topics.filter((one) => selector.test(one)), filter).toEqual(topics.filter((one) => matches(filter, one)))
  }
  const selector = topicSelector(["a/#", "ab"], ["a/+"])
  expect(topics.filter((one) => selector.test(one))).toEqual(["a", "a/b/c", "ab"])
})

it("selects devices by id, pattern and tag", () => {
  const watch = { name: "w", devices: ["a.b", "m*-*x", "ab*ba"], tags: ["cellar"], except: ["*-test*"] }
  const selects = deviceSelector({ ...watchDefaults, ...watch })
  const ids = ["a.b", "axb", "m-x", "m1-2x", "mx", "m-xy", "aba", "abba", "m-testx"]
  expect(ids.filter((one) => selects(one))).toEqual(["a.b", "m-x", "m1-2x", "abba"])
  expect([selects("z", ["cellar"]), selects("z", ["roof"]), selects("z-test", ["cellar"])]).toEqual([
    true,
    false,
    false
  ])
})

it("gives the full time after a pause, but daily restarts do not hide a device for ever", () => {
  const paused = new Uptime([], 0, 10_000)
  paused.beat(20_000)
  expect(paused.cutoff(15_000)).toBe(5_000)
  paused.beat(hour)
  expect(paused.cutoff(15_000)).toBe(-Infinity)

  const days = [4, 3, 2, 1, 0].map((day) => [day * 24 * hour, (day * 24 + 23) * hour] as const)
  expect(new Uptime(days, 120 * hour, 121 * hour).cutoff(48 * hour)).toBe(17 * hour)
})

it("makes one alert of a mass outage, without its silenced devices, and another of a further failure", () => {
  let silenced = /d149/
  const fail = failing((subject) => silenced.test(subject))
  const outage = { watch: "w", common: [{ by: "tag", value: "cellar" }] }
  expect(fail(...Array.from({ length: 150 }, (_, at) => `d${at}`)))
    .toMatchObject([{ count: 149, own: { outage, severity: "error", silenced: false } }])
  silenced = /none/
  const [further, summary] = fail("freezer")
  expect([further.subject, summary.count, summary.own?.affected?.[0].subject]).toEqual(["freezer", 150, "d149"])
  silenced = /d/
  expect(fail()[1]).toMatchObject({ count: 150, own: { silenced: true } })
})

it("tells a failure on its own if it only coincides with an outage", () => {
  const outage = (cellar: number, roof: number) =>
    failing()(...Array.from({ length: cellar + roof }, (_, at) => at < roof ? `roof${at}` : `d${at}`))
  expect(outage(25, 1)).toMatchObject([
    { subject: "roof0" },
    { count: 25, own: { outage: { common: [{ by: "tag", value: "cellar" }] } } }
  ])
  expect([outage(25, 5), outage(500, 21)]).toMatchObject([[{ count: 30 }], [{ count: 521 }]])
})

it("recognizes an outage that spreads over several scans", () => {
  const fail = failing(undefined, 500)
  for (let at = 0; at < 60; at++) fail(`d${at}`)
  expect([fail().length, fail().at(-1)?.count]).toEqual([21, 40])
})

it("keeps for an absent peer only the withdrawals of devices that it may know", () => {
  const [roster, entry] = [new Roster(), { node: "a", firstSeenAt: 1, protocol: 5 }]
  roster.setOwn("told", entry)
  roster.restore("of the former run", entry)
  const unsent = roster.unsentTo("b")
  for (const id of ["told", "of the former run", "random"]) {
    for (const next of [entry, undefined, entry, undefined]) roster.setOwn(id, next)
  }
  roster.setOwn("new", entry)
  expect([...unsent.keys()]).toEqual(["told", "of the former run", "new"])
})

it("bounds topics and tombstones, and lets the later event win", () => {
  const refused: Array<string> = []
  const topics = new WatchedTopics({ now: 50_000 }, (watch) => refused.push(watch), () => false)
  topics.configure([{ ...watchDefaults, name: "w", topics: ["#"], silentMillis: hour, maxTopics: 2 }])
  topics.merge("x".repeat(2_000), "message", 0)
  for (const topic of "abcde") {
    topics.merge(topic, "message", 0)
    topics.forget(topic)
  }
  expect([[...topics.all.keys()], refused]).toEqual([["d", "e"], ["w"]])

  const merges = [["message", 40_000], ["retained", 60_000], ["message", 60_000], ["message", 60_500]] as const
  expect(merges.map(([event, at]) => topics.merge("e", event, at))).toEqual([false, false, true, false])
  topics.merge("f", "retained", 70_000)
  expect([topics.merge("f", "retained", 80_000), topics.merge("f", "message", 10)]).toEqual([false, true])
  topics.merge("g", "message", 0)
  expect([topics.all.has("g"), refused.length]).toEqual([false, 2])
})
