// Finds the sensors and gateways that are late, and records their timelines. Each node judges all of them, so that any
// node can take over. Only the first one reports. All times are in ms on the broker's clock.
// Invariant: no sensor becomes late while its gateway is down.
import type { Work } from "../../../base/otp/inSlices.ts"
import { sumOf } from "../../../base/std/collections.ts"
import type { Devices } from "../Devices.ts"
import { decideStatus } from "../state/decideStatus.ts"
import { lastStateOf, spansOf, sumsOf } from "../timeline/Timeline.ts"
import type { DeviceWatches } from "../watches/DeviceWatches.ts"
import type { Lateness, Moment } from "../watches/Lateness.ts"
import type { Report } from "./Report.ts"
import type { Sensor } from "./Sensor.ts"
import type { Sensors } from "./Sensors.ts"

/** A gateway that has returned gives its sensors the full time. Frequent outages delay an alert, but not for ever. */
const givesGrace = (
  { offline_at, online_at, timeline = "" }: Report,
  lastAt: number,
  limit: number,
  now: number
): boolean => {
  if (offline_at === 0 || online_at <= now - limit) return false
  const online = spansOf(timeline).map((span, at, all) =>
    span.since < lastAt ? 0 : sumsOf(span, all[at + 1]?.since ?? now).online
  )
  return sumOf(online, (millis) => millis) < 2 * limit
}

/** A gateway that has lost its node counts from its last message, so that its alert outlasts further restarts. */
const lastOnlineAt = ({ report, unreachable }: Sensor, now: number): number => {
  if (report.is_online) return unreachable?.cause === "node_down" ? report.message_at : now
  return report.cause === "broker_stopped" ? report.message_at : report.offline_at
}

export function* judgeSensors(sensors: Sensors, watches: DeviceWatches, found: Lateness, moment: Moment): Work<void> {
  const { now } = moment
  const { isListing } = sensors
  for (const sensor of sensors.all()) {
    const { clientId: id, report } = sensor
    const gateway = sensors.get(report.gateway ?? "")
    const isCutOff = sensor.unreachable?.cause === "gateway_down"
    const isExcused = (limit: number, lastAt: number) =>
      !found.wasLate(id) && gateway !== undefined && (isCutOff || givesGrace(gateway, lastAt, limit, now))
    const misses = (limit: number, lastAt: number) =>
      found.isLate(id, moment, limit, lastAt) && !isExcused(limit, lastAt)
    const messageAt = report.message_at || report.first_at
    for (const watch of watches.covering(id)) {
      const isGateway = watch.preset !== "none" && report.gateway === undefined
      const isOverdue = misses(watch.offlineMillis, lastOnlineAt(sensor, now))
      const silentSince = !isGateway && misses(watch.silentMillis, messageAt) ? messageAt : undefined
      const isLate = isOverdue || silentSince !== undefined
      if (isLate) found.add(id, now)
      if (!isListing) continue
      found.count(watch, isLate)
      const status = decideStatus({
        ...sensor.facts(now, 0),
        ...isCutOff && { unreachable: undefined },
        isOverdue: isLate,
        silentSince
      })
      // Sensors that flap with their gateway are covered by its alert.
      const flaps = status.state === "flapping" && watch.offlineMillis < Infinity &&
        sensors.find(report.gateway ?? "")?.facts(now, 0).flapping === undefined
      if (isLate || flaps) found.fail(watches.failureOf(id, watch, status, isOverdue ? undefined : silentSince))
    }
    yield 10
  }
}

export function* recordSensors(sensors: Sensors, list: Devices): Work<void> {
  for (const sensor of sensors.all()) {
    const { clientId: id, timeline } = sensor
    // A label that came before the sensor has made an entry for a client.
    if (list.find(id)?.connectedAt === 0) list.drop(id)
    if (list.statusOf(sensor).state !== lastStateOf(timeline)) sensors.put(id, { timeline: list.timelineOf(sensor) })
    yield 10
  }
}
