// Answers the requests of the management API about plugins.
import { Effect } from "effect"
import type { AdminPlugins } from "../../admin/AdminPlugins.ts"
import { Refused } from "../../admin/faults.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import type { RunningPlugins } from "../startPlugins.ts"
import { logChange } from "./logChange.ts"

export const adminPlugins = (plugins: Pick<RunningPlugins, "current">, log: EventLog): AdminPlugins => ({
  list: () =>
    (plugins.current?.list() ?? []).map(({ inProcess, results, ...plugin }) => ({
      ...plugin,
      in_process: inProcess,
      results: { ...results }
    })),
  load: (name) =>
    Effect.gen(function* () {
      const { current } = plugins
      const fault = current === undefined ? null : yield* Effect.promise(() => current.load(name))
      if (fault === null) return false
      if (fault !== undefined) return yield* new Refused({ message: fault })
      yield* logChange(log, "plugin loaded by the administrator", { plugin: name })
      return true
    }),
  unload: (name) =>
    Effect.gen(function* () {
      const { current } = plugins
      if (current === undefined || !(yield* Effect.promise(() => current.unload(name)))) return false
      yield* logChange(log, "plugin unloaded by the administrator", { plugin: name })
      return true
    })
})
