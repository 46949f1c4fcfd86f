// The bound of a timeline, and the causes that follow from a stored record.
import { expect, it } from "vitest"
import { Device } from "../../../src/features/devices/Device.ts"
import { decodeRecord, pack } from "../../../src/features/devices/DeviceRecord.ts"
import { decideStatus } from "../../../src/features/devices/state/decideStatus.ts"
import { summarize } from "../../../src/features/devices/timeline/summarize.ts"
import { advanced, joinTimelines, shiftedTimeline, spansOf } from "../../../src/features/devices/timeline/Timeline.ts"

const hour = 3_600_000

it("stays short through 40 days with an outage each hour, and keeps the share of the last 30", () => {
  let [timeline, now] = ["", 1.8e12]
  for (let hours = 0; hours < 40 * 24; hours++, now += hour) {
    const since = now + (hours < 8 * 24 ? 0.1 : 0.75) * hour
    const connect = { state: "online", cause: undefined, since: now }
    timeline = advanced(timeline, [connect], { state: "offline", cause: "connection_lost", since }, since)
  }
  // A move that is repeated brings the same past again, with a slightly different clock.
  for (const one of [timeline, joinTimelines(timeline, shiftedTimeline(timeline, -7))]) {
    expect(one.length).toBeLessThan(1_500)
    const { days, online_share, outages } = summarize(one, now, (at) => at)
    expect(online_share).toBeCloseTo(0.75, 2)
    for (const day of days) expect(day.online_share).toBeCloseTo(0.75, 1)
    expect(outages.slice(1).map(({ since, until }) => until - since)).toEqual(Array(9).fill(hour / 4))
  }
})

it("reads the numbers of states and causes as they were stored", () => {
  expect(spansOf("6.0.a 1.3.1 0.b.1 4.o.1").map(({ cause, since, state }) => `${since} ${state} ${cause}`))
    .toEqual([
      "10 online undefined",
      "11 offline keep_alive_missed",
      "12 refused wrong_password",
      "13 maintenance silenced"
    ])
})

const causeAt = (systemNow, more) => {
  const json = JSON.stringify({ connected_at: 1, disconnected_at: 2, protocol: 4, ...more })
  const device = new Device("a", pack(decodeRecord("a", Buffer.from(json)).record, true), undefined)
  return decideStatus(device.facts(3, systemNow)).cause
}

it("blames a certificate once it has expired, and guesses nothing from a record of 0.4.0", () => {
  expect([9, 11].map((at) => causeAt(at, { cause: "clean_disconnect", certificate_until: 10 })))
    .toEqual(["clean_disconnect", "certificate_expired"])
  expect(causeAt(9, { reason: "keep alive timeout" })).toBe("unknown")
})
