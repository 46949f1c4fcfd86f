// Makes one node's report for the entities, and combines the reports of all nodes into the broker's state.
import { sumOf } from "../../base/std/collections.ts"
import { KnownDevices, WatchedDevices } from "../../manage/clients/KnownDevices.ts"
import { alertRow } from "../../manage/health/alertRows.ts"
import { nodeName, type Parts } from "../../manage/server/NodeParts.ts"
import { type AlertRow, healthOf } from "../../metrics/AlertRow.ts"
import { freeBytesAt } from "../../store/Space.ts"
import { combinedActive } from "../alerts/index.ts"

type Needs = Parts<"builtIn" | "counters" | "currentSettings" | "extensions" | "log" | "scheduler">

/** "expected": a watch or a label names the device, but the node has not seen it. The worst comes first. */
const deviceStates = ["late", "seen", "expected"] as const
type DeviceState = (typeof deviceStates)[number]

export interface Report {
  readonly node: string
  readonly isOn: boolean
  /** The broker IDs whose entities a Home Assistant on this node has discovered. */
  readonly discovered: ReadonlyArray<string>
  readonly clients: number
  readonly diskFree: number | null
  readonly alerts: ReadonlyArray<AlertRow>
  /** All late devices, and the first of them. */
  readonly missingCount: number
  readonly missing: ReadonlyArray<string>
  readonly silentTopics: number
  /** The devices that have a sensor, and further watched ones. */
  readonly devices: ReadonlyArray<readonly [clientId: string, state: DeviceState]>
}

const maxMissing = 100
/** Home Assistant's limit for a state. */
const longestState = 255
/** It records attributes up to 16 KiB. */
const maxListed = 10
const longestText = 300

/** `withSensor` are the client ids that have a sensor. */
export const reportOf = (
  node: Needs,
  withSensor: Iterable<string>,
  discovered: ReadonlyArray<string>
): Report => {
  const { counters, currentSettings: settings, currentSettings: { home_assistant: own }, log, scheduler } = node
  const watcher = node.extensions.get(WatchedDevices)
  const late = watcher?.lateDevices.foundAt ?? new Map<string, number>()
  const diskFree = freeBytesAt(settings.node.dataDir)
  const stateOf = (clientId: string): ReadonlyArray<Report["devices"][number]> => {
    if (late.has(clientId)) return [[clientId, "late"]]
    if (node.extensions.get(KnownDevices)?.find(clientId) !== undefined) return [[clientId, "seen"]]
    return watcher?.devices.isNamed(clientId) === true ? [[clientId, "expected"]] : []
  }
  const missing: Array<string> = []
  for (const clientId of late.keys()) if (missing.push(clientId) === maxMissing) break
  return {
    node: nodeName(node),
    isOn: own.discovery,
    discovered,
    clients: counters.clients_connected_total - counters.clients_disconnected_total,
    diskFree: diskFree === Infinity ? null : diskFree,
    // As for channels, a restart or a short outage rings no phone.
    alerts: log.alerts.active.filter(({ kind, startedAt }) =>
      scheduler.now - startedAt >= (kind.delayMillis ?? -Infinity)
    )
      .map((alert) => alertRow(node, alert)).filter((row) => healthOf([row]) !== "ok"),
    missingCount: late.size,
    missing,
    silentTopics: watcher?.lateTopics.foundAt.size ?? 0,
    devices: [...new Set([...withSensor, ...watcher?.devices.sample.slice(0, own.maxDevices + 1) ?? []])].flatMap(
      stateOf
    )
  }
}

/** A node asks the others before it calls a device late, so that state wins. */
export const devicesOf = (reports: ReadonlyArray<Report>): ReadonlyMap<string, DeviceState> => {
  const all = reports.flatMap(({ devices }) => devices)
  return new Map(deviceStates.toReversed().flatMap((state) => all.filter((row) => row[1] === state)))
}

const shortened = (text: string, most: number): string =>
  text.length <= most ? text : `${text.slice(0, most - 1).replace(/[\ud800-\udbff]$/, "")}…`

/** The payload of the state topic. */
export const brokerStateOf = (reports: ReadonlyArray<Report>, nameOf: (clientId: string) => string) => {
  const rows = reports.flatMap(({ alerts }) => alerts)
  const { alerts, health, total } = combinedActive([{ health: healthOf(rows), total: rows.length, alerts: rows }])
  const listed = alerts.toSorted((one, other) => other.started_at - one.started_at).slice(0, maxListed)
    .map(({ kind, message, severity, subject, title }) => (
      { kind, severity, title, subject: shortened(subject, longestText), message: shortened(message, longestText) }
    ))
  const named = reports.flatMap(({ missing }) => missing)
  const missing = [...new Set(named)].sort()
  const disks = reports.flatMap(({ diskFree }) => diskFree ?? [])
  return {
    health,
    alerts: {
      count: total,
      summary: shortened(listed.map(({ subject, title }) => `${title}: ${subject}`).join("; "), longestState) ||
        "No alerts",
      details: { text: listed.map(({ message, title }) => `${title}: ${message}`).join("\n"), alerts: listed }
    },
    clients: sumOf(reports, ({ clients }) => clients),
    missing: {
      // A device that has moved can be late on two nodes.
      count: sumOf(reports, ({ missingCount }) => missingCount) - named.length + missing.length,
      details: { devices: missing.slice(0, 2 * maxListed).map((clientId) => shortened(nameOf(clientId), longestText)) }
    },
    silent_topics: Math.max(...reports.map(({ silentTopics }) => silentTopics)),
    disk_free: disks.length === 0 ? null : Math.min(...disks)
  }
}
