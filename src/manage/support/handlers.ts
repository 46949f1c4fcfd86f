// Shows the log, the settings in force and the diagnostics, and changes the log level.
import { Effect } from "effect"
import { HttpServerResponse } from "effect/http"
import { listSettings } from "../../config/listSettings.ts"
import { refuse } from "../errors.ts"
import { type Handlers, logChange, maySeePayloads } from "../server/Handlers.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"
import type { ListedSetting, SupportApi } from "./api.ts"
import { diagnostics } from "./diagnostics.ts"

type Needs = Parts<
  | "auditLog"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "currentSettings"
  | "engine"
  | "extensions"
  | "features"
  | "isClosing"
  | "listeners"
  | "log"
  | "losses"
  | "monitor"
  | "nodeSettings"
  | "overload"
  | "program"
  | "recorders"
  | "scheduler"
  | "services"
  | "sessions"
  | "tree"
>

export const handlers: Handlers<typeof SupportApi, Needs> = (node) => ({
  log: Effect.fnUntraced(function* () {
    const all = node.program.logTail.all.map((line) => ({ node: nodeName(node), ...line }))
    const lines = (yield* maySeePayloads(node)) ? all : all.map((line) => withoutPayload(node, line))
    return HttpServerResponse.jsonUnsafe({ lines })
  }),
  audit: () =>
    Effect.mapBoth(node.auditLog.list(), {
      onFailure: ({ message }) => refuse(`cannot read the audit log: ${message}`),
      onSuccess: (entries) => ({ entries: entries.map(([, entry]) => entry) })
    }),
  logLevel: () => Effect.succeed({ level: node.services.log.level }),
  changeLogLevel: Effect.fnUntraced(function* ({ payload: { level } }) {
    const { log } = node.services
    yield* logChange(node, "log level changed", { from: log.level, to: level })
    log.changeLevel(level)
    node.program.changeLogLevel(level)
    return { level }
  }),
  settings: () => Effect.succeed(settingsInForce(node)),
  diagnostics: Effect.fnUntraced(function* ({ query }) {
    const report = diagnostics(node, settingsInForce(node), query.names === "true")
    if (yield* maySeePayloads(node)) return report
    return {
      ...report,
      nodes: report.nodes.map((one) => ({ ...one, log: one.log.map((line) => withoutPayload(node, line)) }))
    }
  })
})

const withoutPayload = <A extends { readonly message: string; readonly fields: unknown }>(
  { features }: Parts<"features">,
  line: A
): A =>
  features.some(({ management }) => management?.linesWithPayloads?.includes(line.message))
    ? { ...line, fields: Object.assign({}, line.fields, { reason: "hidden, because it may quote a payload" }) }
    : line

const settingsInForce = (
  { currentSettings, nodeSettings, services: { log } }: Parts<"currentSettings" | "nodeSettings" | "services">
): ReadonlyArray<ListedSetting> =>
  listSettings(currentSettings, nodeSettings.loaded).map((setting) =>
    setting.key === "log.level" && setting.value !== log.level
      ? { ...setting, value: log.level, origin: "changed while the node runs" }
      : setting
  )
