// Formats the answers of a node as lines of text. Plain functions, used by the commands of `emqttd ctl`.
// Invariant: text from clients, such as a client id, cannot control the terminal.
import type { Client } from "../../manage/clients/api.ts"
import type { Counts, Status, TreePart } from "../../manage/node/api.ts"
import type { ListenerStatus } from "../../manage/listeners/api.ts"
import { hostPort } from "../../platform/Tcp.ts"

/** Escapes control characters. */
export const plain = (text: string): string =>
  text.replace(/\p{Cc}/gu, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`)

/** Pads each column to its widest cell. */
export const aligned = (rows: ReadonlyArray<ReadonlyArray<string>>): ReadonlyArray<string> => {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)))
  return rows.map((row) => row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join("  ").trimEnd())
}

export const bytesText = (count: number): string => {
  const units = ["bytes", "KiB", "MiB", "GiB", "TiB"]
  const power = Math.min(units.length - 1, count < 1 ? 0 : Math.floor(Math.log2(count) / 10))
  const value = count / 1024 ** power
  return `${power > 0 && value < 10 ? value.toFixed(1) : Math.round(value)} ${units[power] ?? ""}`
}

export const spanText = (seconds: number): string => {
  const parts = [[86_400, "d"], [3_600, "h"], [60, "min"], [1, "s"]] as const
  const at = parts.findIndex(([size]) => seconds >= size)
  if (at < 0) return "0 s"
  let left = seconds
  return parts.slice(at, at + 2).flatMap(([size, unit]) => {
    const count = Math.floor(left / size)
    left -= count * size
    return count > 0 ? [`${count} ${unit}`] : []
  }).join(" ")
}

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

export const statusLines = (status: Status): ReadonlyArray<string> => {
  const { memory, overload, retained, store } = status
  return [
    ...aligned([
      ["node", `${status.node}, emqttd ${status.version} on ${status.runtime}, process ${status.process}`],
      ["health", status.health.ok ? "ok" : `not ok: ${status.health.reasons.join("; ")}`],
      ["up", spanText(status.uptime_seconds)],
      ["connections", `${status.connections} connected, ${status.handshakes} connecting`],
      ["sessions", String(status.sessions)],
      ["subscriptions", String(status.subscriptions)],
      ["retained", `${retained.messages} messages, ${bytesText(retained.bytes)}`],
      ["memory", `${bytesText(memory.resident_bytes)} of ${bytesText(memory.limit_bytes)}`],
      ["event loop", `${status.event_loop_lag_ms} ms late`],
      ["store", store.failure === "" ? "ok" : `cannot write: ${store.failure}`],
      ["overload", overload.length === 0 ? "none" : "the node refuses new clients:"],
      ...overload.map(({ refused, setting, since }) => [
        "",
        `${setting} reached since ${new Date(since).toISOString()}, ${refused} clients refused`
      ])
    ]),
    "",
    ...listenerLines(status.listeners)
  ]
}

/** `missing` has the numbers of the workers that did not answer. */
export const workerLines = (
  workers: ReadonlyArray<Status & { readonly worker: number }>,
  missing: ReadonlyArray<number>
): ReadonlyArray<string> =>
  aligned([
    ["WORKER", "NODE", "PROCESS", "UP", "CONNECTIONS", "SESSIONS", "MEMORY"],
    ...workers.map((one) => [
      String(one.worker),
      one.node,
      String(one.process),
      spanText(one.uptime_seconds),
      String(one.connections),
      String(one.sessions),
      bytesText(one.memory.resident_bytes)
    ]),
    ...missing.map((worker) => [String(worker), "does not answer", "-", "-", "-", "-", "-"])
  ])

/** Lists the nodes whose figures are added up in the status. */
export const nodeLines = (nodes: ReadonlyArray<Status>): ReadonlyArray<string> =>
  aligned([
    ["NODE", "HEALTH", "UP", "CONNECTIONS", "SESSIONS", "MEMORY"],
    ...nodes.map((one) => [
      plain(one.node),
      one.health.ok ? "ok" : "not ok",
      spanText(one.uptime_seconds),
      String(one.connections),
      String(one.sessions),
      bytesText(one.memory.resident_bytes)
    ])
  ])

export const treeLines = (root: TreePart): ReadonlyArray<string> => {
  const rows: Array<ReadonlyArray<string>> = [["NAME", "RESTART", "STATUS", "RESTARTS"]]
  const add = (part: TreePart, indent: string, branch: string): void => {
    rows.push([indent + branch + plain(part.name), part.restart, part.status, String(part.restarts)])
    const below = branch === "" ? "" : indent + (branch === "└─ " ? "   " : "│  ")
    const omitted = part.omitted ?? 0
    for (const [at, child] of part.children.entries()) {
      add(child, below, at === part.children.length - 1 && omitted === 0 ? "└─ " : "├─ ")
    }
    if (omitted > 0) rows.push([`${below}└─ and ${omitted} more`, "", "", ""])
  }
  add(root, "", "")
  return aligned(rows)
}

export const clientRow = (
  { client_id, listener, owed, peer, protocol, subscriptions, user_name }: Client
): ReadonlyArray<string> => [
  plain(client_id),
  user_name === null ? "-" : plain(user_name),
  peer,
  listener,
  protocolName(protocol),
  String(subscriptions),
  String(owed)
]

const protocols: ReadonlyMap<number, string> = new Map([[3, "3.1"], [4, "3.1.1"], [5, "5"]])

export const protocolName = (level: number): string => protocols.get(level) ?? String(level)

export const clientHeadings = ["CLIENT ID", "USER", "PEER", "LISTENER", "MQTT", "SUBSCRIPTIONS", "PENDING"]

/** Without milliseconds, so that two times fit in a row. */
export const timeText = (millis: number): string => new Date(millis).toISOString().replace(/\.\d+Z$/, "Z")

export const counterLines = (counts: Counts): ReadonlyArray<string> =>
  aligned(Object.entries(counts).map(([name, count]) => [name, String(count)]))
