// Sessions need the streams, so the core makes them. They take settings as the first extension.
import { Effect, Layer } from "effect"
import { addHooks, type Extension } from "../feature/Extension.ts"
import { parts } from "../feature/parts.ts"
import { streamFamilies } from "./metrics.ts"

const layer = Layer.effectDiscard(
  Effect.flatMap(parts("streams"), ({ streams }) =>
    addHooks({
      apply: (settings) => streams.apply(settings),
      metrics: () => streamFamilies(streams)
    }))
)

export const streamsExtension: Extension = {
  noun: "stream",
  phase: "joined",
  inRecovery: true,
  load: () => Promise.resolve({ layer })
}
