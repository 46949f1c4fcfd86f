// Reads the password of a sink, which may be in a file, and gives its address in the form that the connections to
// databases take.
import { Effect, Redacted } from "effect"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import type { ReachSettings } from "../../access/backends/transport.ts"
import { readSecret } from "../../config/Secret.ts"
import type { SinkSettings } from "../../config/Settings.ts"
import { type SinkFailed, wrongSetting } from "../Sink.ts"

/** The password is read before each connection, because tokens in files change. */
export const reach = (settings: SinkSettings): Effect.Effect<ReachSettings, SinkFailed> =>
  readSecret(`sinks.${settings.name}.password`, settings.password).pipe(
    Effect.provide(NodeFileSystem.layer),
    Effect.map((password) => ({ ...settings, password: Redacted.value(password) })),
    Effect.mapError(({ message }) => wrongSetting(message))
  )

const exampleUrls: Partial<Record<SinkSettings["type"], string>> = {
  postgres: "postgres://user@host/database",
  mysql: "mysql://user@host/database",
  redis: "redis://host"
}

export const needsUrl = ({ name, type, url }: SinkSettings): Effect.Effect<void, SinkFailed> => {
  if (url !== "") return Effect.void
  const example = exampleUrls[type] ?? "https://host/path"
  return Effect.fail(wrongSetting(`sinks.${name}.url is missing. Enter the address to write to, as in "${example}"`))
}
