// Answers the requests of the management API about plugins.
import { Effect } from "effect"
import type { AdminPlugins } from "../../admin/AdminPlugins.ts"
import { Refused } from "../../manage/faults.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import type { LazyExtension } from "../../extension/Extension.ts"
import type { Plugins } from "../../plugin/Plugins.ts"
import { logChange } from "./logChange.ts"

export const adminPlugins = (plugins: LazyExtension<Plugins>, log: EventLog): AdminPlugins => ({
  list: () =>
    (plugins.current?.list() ?? []).map(({ inProcess, results, ...plugin }) => ({
      ...plugin,
      in_process: inProcess,
      results: { ...results }
    })),
  load: (name) =>
    Effect.gen(function* () {
      const loading = plugins.current?.load(name) ?? Effect.succeed(false)
      if (!(yield* Effect.mapError(loading, ({ message }) => new Refused({ message })))) return false
      yield* logChange(log, "plugin loaded by the administrator", { plugin: name })
      return true
    }),
  unload: (name) =>
    Effect.gen(function* () {
      const { current } = plugins
      if (current === undefined || !(yield* current.unload(name))) return false
      yield* logChange(log, "plugin unloaded by the administrator", { plugin: name })
      return true
    })
})
