// The text of `emqttd ctl status`. Plain code, so that a health check can print it without loading Effect.
import { hostPort } from "../../base/platform/hostPort.ts"
import { aligned, bytesText, plain, spanText } from "../../base/terminal/render.ts"
import type { ListenerStatus } from "../listeners/api.ts"
import type { Status } from "../node/api.ts"
import { backupText } from "../node/backupText.ts"

export const listenerLines = (listeners: ReadonlyArray<ListenerStatus>): ReadonlyArray<string> =>
  aligned([
    ["NAME", "ADDRESS", "STATE", "CONNECTIONS"],
    ...listeners.map(({ address, connections, max_connections, name, port, state, type }) => [
      name,
      address.startsWith("unix:") ? `${type} ${address}` : `${type}://${hostPort(address, port)}`,
      state,
      `${connections} of ${max_connections}`
    ])
  ])

export const noChannelAdvice = "none, so nobody is told about alerts. Add one: emqttd ctl channels add"

const healthRows = (health: Status["health"]): ReadonlyArray<ReadonlyArray<string>> => {
  const { causes, ok, reasons, state } = health
  return [
    ["health", ok ? state : `failing, not ok: ${reasons.join("; ")}`],
    ...causes.map((cause) => ["", plain(cause)]),
    ...(causes.length === 0 ? [] : [["", "For details, run: emqttd ctl alerts list"]])
  ]
}

export const statusLines = (status: Status): ReadonlyArray<string> => {
  const { backup, memory, overload, retained, store } = status
  return [
    ...aligned([
      ["node", `${status.node}, emqttd ${status.version} on ${status.runtime}, process ${status.process}`],
      ...healthRows(status.health),
      ["up", spanText(status.uptime_seconds)],
      ["connections", `${status.connections} connected, ${status.handshakes} connecting`],
      ["sessions", String(status.sessions)],
      ["subscriptions", String(status.subscriptions)],
      ["retained", `${retained.messages} messages, ${bytesText(retained.bytes)}`],
      ["memory", `${bytesText(memory.resident_bytes)} of ${bytesText(memory.limit_bytes)}`],
      ["event loop", `${status.event_loop_lag_ms} ms late`],
      ["store", store.failure === "" ? (store.full ? "full" : "ok") : `cannot write: ${store.failure}`],
      ...store.standby === undefined ? [] : [["database standby", store.standby]],
      ...backup === undefined ? [] : [["last backup", backupText(backup, spanText)]],
      ...status.channels === 0 ? [["channels", noChannelAdvice]] : [],
      ["overload", overload.length === 0 ? "none" : "the broker refuses new clients:"],
      ...overload.map(({ refused, setting, since }) => [
        "",
        `${setting} reached since ${new Date(since).toISOString()}, ${refused} clients refused`
      ])
    ]),
    "",
    ...listenerLines(status.listeners)
  ]
}
