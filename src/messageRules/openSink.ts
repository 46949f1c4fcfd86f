// Opens a sink of the settings. The code of each type is loaded when the first sink needs it.
import { Effect, type Scope } from "effect"
import type { SinkSettings, SinkType } from "../config/Settings.ts"
import { failureOfDefect, type OpenSink, type Sink, type SinkFailed, type SinkHost } from "./Sink.ts"

const types: { readonly [Type in SinkType]: () => Promise<{ readonly openSink: OpenSink }> } = {
  postgres: () => import("./sinks/postgres.ts"),
  mysql: () => import("./sinks/mysql.ts"),
  influx: () => import("./sinks/influx.ts"),
  redis: () => import("./sinks/redis.ts"),
  http: () => import("./sinks/http.ts"),
  file: () => import("./sinks/file.ts")
}

export const openSink = (settings: SinkSettings, host: SinkHost): Effect.Effect<Sink, SinkFailed, Scope.Scope> =>
  Effect.flatMap(Effect.promise(types[settings.type]), ({ openSink: open }) => open(settings, host)).pipe(
    Effect.catchDefect((defect) => Effect.fail(failureOfDefect(defect)))
  )
