// Opens a sink of the settings. The code of each type is loaded when the first sink needs it.
import { Effect, Record, type Scope } from "effect"
import { isDeepStrictEqual } from "node:util"
import { entriesOf, revealed } from "../../config/guard/tablesOf.ts"
import { type SinkSettings, type SinkType, tableOfSink } from "./settings/sinks.ts"
import { failureOfDefect, type OpenSink, type Sink, type SinkFailed, type SinkHost, wrongSetting } from "./Sink.ts"

type SinkModules = { readonly [Type in SinkType]?: () => Promise<{ readonly openSink: OpenSink }> }

declare module "../../config/SettingsDeclaration.ts" {
  interface SettingsDeclaration {
    /** The code of its `sinkTypes`. */
    readonly sinkModules?: SinkModules
  }
}

/** The code of the types that settings/sinks.ts lists. */
export const sinkModules: SinkModules = {
  postgres: () => import("./sinks/postgres/sink.ts"),
  mysql: () => import("./sinks/mysql/sink.ts"),
  influx: () => import("./sinks/influx/sink.ts"),
  redis: () => import("./sinks/redis/sink.ts"),
  http: () => import("./sinks/http/sink.ts"),
  file: () => import("./sinks/file/sink.ts")
}

const codeOf = (sink: SinkSettings) => {
  const [load] = [{ sinkModules }, ...tableOfSink(sink).declarations].flatMap((one) =>
    one.sinkModules?.[sink.type] ?? []
  )
  return load === undefined ? Effect.die(new Error(`The sink type ${sink.type} has no module.`)) : Effect.promise(load)
}

/** Finds a setting that only other types have. */
const foreignKey = (settings: SinkSettings): string | undefined => {
  const table = tableOfSink(settings)
  const isStrict = (type: SinkType): boolean => table.types[type].isStrict === true
  return entriesOf("sinks", table, settings).find(({ property, setting, value }) => {
    const types = Record.keys(table.types).filter((type) => property in table.types[type].fields)
    if (types.length === 0 || types.includes(settings.type) || property === "poolSize") return false
    const isChecked = isStrict(settings.type) || types.every(isStrict)
    return isChecked && !isDeepStrictEqual(revealed(value), revealed(setting.default))
  })?.key
}

export const openSink = (settings: SinkSettings, host: SinkHost): Effect.Effect<Sink, SinkFailed, Scope.Scope> =>
  Effect.flatMap(
    codeOf(settings),
    ({ openSink: open }) => {
      const key = foreignKey(settings)
      return key === undefined
        ? open(settings, host)
        : Effect.fail(wrongSetting(`${key} has no effect with type = "${settings.type}". Remove it`))
    }
  ).pipe(
    Effect.catchDefect((defect) => Effect.fail(failureOfDefect(defect)))
  )
