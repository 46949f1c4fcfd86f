// Reads the password of a sink, which may be in a file, and gives its address in the form that the connections to
// databases take.
import { Effect } from "effect"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { type ReachSettings, withPassword } from "../../../access/backends/transport.ts"
import { sinkDeclarations } from "../../../config/sections/declarations.ts"
import type { SinkSettings } from "../../../config/Settings.ts"
import { type SinkFailed, wrongSetting } from "../Sink.ts"

/** The password is read before each connection, because tokens in files change. */
export const reach = (settings: SinkSettings): Effect.Effect<ReachSettings, SinkFailed> =>
  withPassword(`sinks.${settings.name}`, settings).pipe(
    Effect.provide(NodeFileSystem.layer),
    Effect.mapError(({ message }) => wrongSetting(message))
  )

export const needsUrl = ({ name, type, url }: SinkSettings): Effect.Effect<void, SinkFailed> => {
  if (url !== "") return Effect.void
  const example = sinkDeclarations[type].form.usual["url"] || "https://host/path"
  return Effect.fail(wrongSetting(`sinks.${name}.url is missing. Enter the address to write to, as in "${example}"`))
}
