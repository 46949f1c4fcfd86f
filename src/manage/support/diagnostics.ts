// Collects what a bug report needs about one node, for `emqttd ctl diagnostics`.
// The report has no secrets, and no names unless the administrator asks for them. The report says what it contains and
// what was left out.
import { Schema } from "effect"
import { arch, cpus, freemem, loadavg, platform, release, totalmem } from "node:os"
import { memoryLimit } from "../../base/platform/memoryLimit.ts"
import { openFileLimit } from "../../base/platform/openFileLimit.ts"
import { authenticatorTypes } from "../../config/sections/authentication.ts"
import { isChoice } from "../../config/settingCodecs.ts"
import type { Alert } from "../../metrics/Alerts.ts"
import { clusterStatus } from "../cluster/handlers.ts"
import { alertRow } from "../health/alertRows.ts"
import { nodeStatus } from "../node/nodeStatus.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { Diagnostics, ListedSetting } from "./api.ts"

type Needs = Parts<
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "currentSettings"
  | "engine"
  | "extensions"
  | "isClosing"
  | "listeners"
  | "log"
  | "losses"
  | "monitor"
  | "overload"
  | "recorders"
  | "scheduler"
  | "services"
  | "sessions"
  | "tree"
>

const contains = [
  "version and runtime",
  "operating system, processors, memory and limits",
  "status with listeners and reached limits",
  "counters",
  "supervision tree without sessions and connections",
  "state of the cluster",
  "settings in force",
  "active alerts and their history",
  "the last 200 warnings and errors of the log"
]
const leftOut = [
  "secrets",
  "messages, and lists of clients and sessions",
  "client ids, user names, addresses, hosts, topics and file paths; emqttd ctl diagnostics --names includes them"
]

const isJson = Schema.is(Schema.Json)
/** Removes fields that are undefined. */
const jsonOf = (value: unknown): Schema.Json => {
  const json: unknown = JSON.parse(JSON.stringify(value) ?? "null")
  return isJson(json) ? json : null
}

export const diagnostics = (
  node: Needs,
  settings: ReadonlyArray<ListedSetting>,
  withNames: boolean
): Diagnostics => {
  const { counters, log, scheduler: { clock } } = node.services
  const shown = (value: unknown): Schema.Json => withNames ? jsonOf(value) : withoutNames(jsonOf(value))
  // The message of an alert can name a client, a topic or a host.
  const shownAlert = (alert: Alert) => {
    const { advice: _advice, manual: _manual, message, severity, title, ...row } = alertRow(node, alert)
    return jsonOf({ ...Object(shown(row)), id: row.id, severity, title, message: withNames ? message : hidden })
  }
  const [processor] = cpus()
  const files = openFileLimit()
  const { runtime, version, ...status } = nodeStatus(node)
  return {
    contains,
    left_out: withNames ? leftOut.slice(0, -1) : leftOut,
    nodes: [{
      at: Date.now(),
      version,
      runtime,
      system: jsonOf({
        platform: platform(),
        release: release(),
        architecture: arch(),
        processors: cpus().length,
        processor: processor?.model,
        load: loadavg(),
        memory_bytes: totalmem(),
        free_memory_bytes: freemem(),
        memory_limit_bytes: memoryLimit(),
        open_files_limit: Number.isFinite(files) ? files : null
      }),
      status: shown(status),
      counters: jsonOf(counters.snapshot()),
      tree: shown(node.tree(0)),
      cluster: node.clusteredNode === undefined
        ? null
        : clusterOf(jsonOf(clusterStatus(node, node.clusteredNode)), withNames),
      settings: withNames ? settings : settings.map(settingWithoutNames),
      alerts: { active: log.alerts.active.map(shownAlert), history: log.alerts.ended.map(shownAlert) },
      log: log.lastLines.all.map(({ at, fields, level, message }) => ({
        at: clock.toSystemTime(at),
        level,
        message,
        fields: shown(fields)
      }))
    }]
  }
}

/** The names of members usually contain their addresses. */
const clusterOf = (status: Schema.Json, withNames: boolean): Schema.Json =>
  withNames ? status : withoutNames(JSON.parse(JSON.stringify(status).replaceAll('"name":', '"member":')))

export const hidden = "(hidden)"

/** Fields whose texts come from the broker. `name` is that of a listener or a part. */
const openFields: ReadonlySet<string> = new Set([
  ...["version", "runtime", "state", "status", "name", "type", "kind", "restart", "reasons", "setting", "failure"],
  ...[
    "link",
    "level",
    "message",
    "limit",
    "clause",
    "code",
    "defect",
    "cause",
    "action",
    "supervisor",
    "actor",
    "program",
    "minority",
    "ownership"
  ]
])

/** Texts of the broker may still contain an address. */
const withoutAddresses = (text: string): string =>
  text
    .replace(/\b\d{1,3}(?:\.\d{1,3}){3}\b/g, "(address)")
    .replace(/(?:[0-9a-f]{1,4}:){2,7}[0-9a-f]{0,4}|::[0-9a-f]{1,4}\b/gi, "(address)")

/**
 * Hides texts that may name somebody, for diagnostics that people publish: client ids, users, addresses, hosts, topics.
 * A text is hidden unless its field is known to have no names. So fields that others add later are hidden.
 */
export const withoutNames = (value: Schema.Json, field = ""): Schema.Json => {
  if (typeof value === "string") return openFields.has(field) ? withoutAddresses(value) : value === "" ? "" : hidden
  if (Array.isArray(value)) return value.map((one) => withoutNames(one, field))
  if (typeof value !== "object" || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([key, below]) => [key, withoutNames(below, key)]))
}

const isWord = (text: string): boolean => isChoice(text) || authenticatorTypes.some((type) => type === text)

/** True for "10s", "16MiB", "30%", "never" and the fixed choices of a setting. */
const isOpenValue = (value: Schema.Json): boolean =>
  typeof value !== "string" || value === "" || isWord(value) || /^(?:[\d.]+ ?[a-zA-Z%]*|never|auto)$/.test(value) &&
    !/\d\.\d+\.\d/.test(value)

/** The broker does not know what the settings of a plugin mean, so each text there may be a secret. */
const mayBeOpen = (key: string, value: Schema.Json): boolean =>
  key.startsWith("plugin_settings.") ? typeof value === "boolean" || typeof value === "number" : isOpenValue(value)

/** Hides the text of a setting unless it is a default, a number, or one of a few known words. */
export const settingWithoutNames = ({ key, origin, value }: ListedSetting): ListedSetting => {
  const values = Array.isArray(value) ? value : [value]
  return {
    key,
    value: origin === "default" || values.every((one) => mayBeOpen(key, one)) ? value : hidden,
    // The directory of the file may contain the name of a user.
    origin: origin.replace(/^.*[/\\]/, "")
  }
}
