// Opens a sink of the settings. The code of each type is loaded when the first sink needs it.
import { Effect, type Scope } from "effect"
import { isDeepStrictEqual } from "node:util"
import { entriesOf, revealed } from "../../config/guard/tablesOf.ts"
import { sinkDeclarations } from "../../config/sections/declarations.ts"
import { sinks, sinkTypes } from "./settings/sinks.ts"
import type { SinkSettings } from "../../config/Settings.ts"
import { failureOfDefect, type OpenSink, type Sink, type SinkFailed, type SinkHost, wrongSetting } from "./Sink.ts"

/** All types of sinks. `make settings` imports the declaration beside each of these files into the settings. */
export const sinkModules = {
  postgres: () => import("./sinks/postgres/sink.ts"),
  mysql: () => import("./sinks/mysql/sink.ts"),
  influx: () => import("./sinks/influx/sink.ts"),
  redis: () => import("./sinks/redis/sink.ts"),
  http: () => import("./sinks/http/sink.ts"),
  file: () => import("./sinks/file/sink.ts"),
  kafka: () => import("../kafka/sink/sink.ts")
}

const isStrict = (type: SinkSettings["type"]): boolean => sinkDeclarations[type].isStrict === true

/** Finds a setting that only other types have. */
const foreignKey = (settings: SinkSettings): string | undefined =>
  entriesOf("sinks", sinks, settings).find(({ property, setting, value }) => {
    const types = sinkTypes.filter((type) => property in sinkDeclarations[type].fields)
    if (types.length === 0 || types.includes(settings.type) || property === "poolSize") return false
    const isChecked = isStrict(settings.type) || types.every(isStrict)
    return isChecked && !isDeepStrictEqual(revealed(value), revealed(setting.default))
  })?.key

export const openSink = (settings: SinkSettings, host: SinkHost): Effect.Effect<Sink, SinkFailed, Scope.Scope> =>
  Effect.flatMap(
    Effect.promise<{ openSink: OpenSink }>(sinkModules[settings.type]),
    ({ openSink: open }) => {
      const key = foreignKey(settings)
      return key === undefined
        ? open(settings, host)
        : Effect.fail(wrongSetting(`${key} has no effect with type = "${settings.type}". Remove it`))
    }
  ).pipe(
    Effect.catchDefect((defect) => Effect.fail(failureOfDefect(defect)))
  )
