// The decision when a lease counts as lost, from rosters with given times.
import { assert, describe, it } from "@effect/vitest"
import { LeaseWatch } from "../../src/store/shared/LeaseWatch.ts"
import type { MemberRow } from "../../src/store/shared/SharedDatabase.ts"

const row: MemberRow = { name: "b", token: 1, beats: 0, calls: 0, epoch: 1, host: "", holder: "connected", stage: 0 }

type Sight = Partial<MemberRow> & { readonly contact?: string }

/** Shows the watch a roster every 500 ms, unless `sight` has none. Returns the first time at which `holds` is true. */
const firstTime = (holds: (watch: LeaseWatch) => boolean, sight: (now: number) => Sight | undefined) => {
  const watch = new LeaseWatch()
  for (let now = 0; now <= 60_000; now += 500) {
    const seen = sight(now)
    if (seen === undefined) continue
    watch.see({ contact: seen.contact ?? "first", members: [{ ...row, ...seen }] }, now)
    if (holds(watch)) return now
  }
  return Infinity
}

const lostAt = (sight: (now: number) => Sight | undefined) => firstTime((watch) => watch.isLost("b"), sight)

/** The holder renews its lease for the last time at 2,000 ms. */
const stopsAs = (holder: MemberRow["holder"]) => (now: number): Sight =>
  now <= 2_000 ? { beats: now } : { beats: 2_000, holder }

describe("a lease is lost", () => {
  it("never while it is renewed, even without a lasting connection", () => {
    assert.strictEqual(lostAt((now) => ({ beats: now, holder: "disconnected" })), Infinity)
  })

  it("at once after a stop, soon after a kill, and after ten seconds of a freeze or behind a pooler", () => {
    const times = (["released", "disconnected", "connected", "unknown"] as const).map((one) => lostAt(stopsAs(one)))
    assert.deepStrictEqual(times, [2_500, 3_500, 12_000, 12_000])
  })

  it("only three seconds after a restart of the database, and ten behind a pooler", () => {
    const times = (["disconnected", "unknown"] as const)
      .map((holder) => lostAt((now) => now <= 2_000 ? { beats: now } : { holder, contact: "2" }))
    assert.deepStrictEqual(times, [5_500, 12_500])
  })

  it("only three seconds after the watching node has lost touch with the database", () => {
    assert.strictEqual(lostAt((now) => now > 2_000 && now < 20_000 ? undefined : stopsAs("disconnected")(now)), 23_000)
  })

  it("only after ten seconds if all nodes start, while the member itself need not wait so long", () => {
    const vacantAt = (sight: Sight) => firstTime((watch) => watch.isVacant("b"), () => sight)
    assert.deepStrictEqual([lostAt(() => ({ holder: "released" })), vacantAt({ holder: "released" })], [10_000, 0])
    assert.strictEqual(vacantAt({ holder: "disconnected" }), 1_500)
  })
})

it("a member waits for its store only as long as it calls for it", () => {
  const sight = (now: number) => ({ calls: Math.min(Math.max(now, 1_000), 4_000) })
  assert.strictEqual(firstTime((watch) => watch.isCalledFor("b"), sight), 1_500)
  assert.strictEqual(firstTime((watch) => watch.row("b")?.calls === 4_000 && !watch.isCalledFor("b"), sight), 7_500)
})
