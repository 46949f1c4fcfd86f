// Reads the password of a sink, which may be in a file, and gives its address in the form that the connections to
// databases take.
import { Effect } from "effect"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { type ReachSettings, withPassword } from "../../../access/backends/transport.ts"
import { type SinkSettings, typeOfSink } from "../settings/sinks.ts"
import { type SinkFailed, wrongSetting } from "../Sink.ts"

/** The password is read before each connection, because tokens in files change. */
export const reach = (settings: SinkSettings): Effect.Effect<ReachSettings, SinkFailed> =>
  withPassword(`sinks.${settings.name}`, settings).pipe(
    Effect.provide(NodeFileSystem.layer),
    Effect.mapError(({ message }) => wrongSetting(message))
  )

export const needsUrl = (sink: SinkSettings): Effect.Effect<void, SinkFailed> => {
  if (sink.url !== "") return Effect.void
  const example = typeOfSink(sink).form.usual["url"] || "https://host/path"
  return Effect.fail(
    wrongSetting(`sinks.${sink.name}.url is missing. Enter the address to write to, as in "${example}"`)
  )
}
