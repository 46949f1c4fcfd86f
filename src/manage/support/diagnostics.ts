// Collects what a bug report needs about one node, for `emqttd ctl diagnostics`.
// The report has no secrets, and no names unless the administrator asks for them. The report says what it contains and
// what was left out.
import { Schema } from "effect"
import { arch, cpus, freemem, loadavg, platform, release, totalmem } from "node:os"
import { memoryLimit } from "../../platform/memoryLimit.ts"
import { openFileLimit } from "../../platform/openFileLimit.ts"
import { clusterStatus } from "../cluster/handlers.ts"
import { nodeStatus } from "../node/handlers.ts"
import type { ManagedNode } from "../server/ManagedNode.ts"
import type { Diagnostics, ListedSetting } from "./api.ts"
import { settingWithoutNames, withoutNames } from "./withoutNames.ts"

const contains = [
  "version and runtime",
  "operating system, processors, memory and limits",
  "status with listeners and reached limits",
  "counters",
  "supervision tree without sessions and connections",
  "state of the cluster",
  "settings in force",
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
  node: ManagedNode,
  settings: ReadonlyArray<ListedSetting>,
  withNames: boolean
): Diagnostics => {
  const { counters, log, scheduler: { clock } } = node.services
  const shown = (value: unknown): Schema.Json => withNames ? jsonOf(value) : withoutNames(jsonOf(value))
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
