// Opens a sink of the settings. The code of each type is loaded when the first sink needs it.
import { Effect, type Scope } from "effect"
import type { SinkSettings } from "../config/Settings.ts"
import { failureOfDefect, type OpenSink, type Sink, type SinkFailed, type SinkHost } from "./Sink.ts"

/** All types of sinks. `make settings` imports the declaration beside each of these files into the settings. */
export const sinkModules = {
  postgres: () => import("./sinks/postgres/sink.ts"),
  mysql: () => import("./sinks/mysql/sink.ts"),
  influx: () => import("./sinks/influx/sink.ts"),
  redis: () => import("./sinks/redis/sink.ts"),
  http: () => import("./sinks/http/sink.ts"),
  file: () => import("./sinks/file/sink.ts"),
  kafka: () => import("./sinks/kafka/sink.ts")
}

export const openSink = (settings: SinkSettings, host: SinkHost): Effect.Effect<Sink, SinkFailed, Scope.Scope> =>
  Effect.flatMap(
    Effect.promise<{ openSink: OpenSink }>(sinkModules[settings.type]),
    ({ openSink: open }) => open(settings, host)
  ).pipe(
    Effect.catchDefect((defect) => Effect.fail(failureOfDefect(defect)))
  )
