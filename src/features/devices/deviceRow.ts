// A device as the API shows it, with times of the system clock.
import { wholeBroker } from "../../manage/Scope.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import type { DeviceRow } from "./api.ts"
import type { Device } from "./Device.ts"
import { devicesOn } from "./DevicesService.ts"
import { adviceOf, causes } from "./state/causes.ts"

export const deviceRow = (node: Parts<"extensions" | "scheduler">, device: Device, scope = wholeBroker): DeviceRow => {
  const { clock, now } = node.scheduler
  const devices = devicesOn(node)
  const label = devices.labels.find(device.clientId)
  const record = device.record(now)
  const clients = new Set(devices.logins.connectionsOf(device.clientId).map(({ subject }) => subject.clientId))
  const { cause, since, state } = devices.statusOf(device)
  const time = (at: number) => at === 0 ? null : clock.toSystemTime(at)
  return {
    ...scope.client(device.clientId),
    display_name: label?.display_name ?? "",
    state: devices.stateOf(device),
    status: state,
    status_since: time(since),
    cause: cause ?? null,
    cause_text: cause === undefined ? null : causes[cause].text,
    advice: cause === undefined ? null : adviceOf(cause, scope.isConfined),
    tags: label?.tags ?? [],
    note: label?.note ?? "",
    last_seen_at: time(device.lastSeenAt),
    first_seen_at: time(record.first_seen_at),
    connected_at: time(record.connected_at),
    disconnected_at: time(record.disconnected_at),
    disconnect_reason: record.reason || null,
    last_message_at: time(record.message_at),
    last_topic: scope.shownTopic(record.topic) || null,
    refused_at: time(record.refused_at),
    refusal_reason: record.refusal || null,
    ...record.client_id !== "" && { connects_as: record.client_id },
    ...clients.size > 1 && { login_shared_by: [...clients] },
    ...device.reportedBy,
    user_name: record.user_name || null,
    address: record.address || null,
    protocol: record.protocol || null
  }
}
