// Runs the traces of a node. The first request for a trace loads it.
import { Effect, Layer } from "effect"
import { observerPlace } from "../../manage/feature/observe.ts"
import { parts } from "../../manage/feature/parts.ts"
import { Tracer } from "./Tracer.ts"
import { TracerService } from "./TracerService.ts"

export const layer = Layer.effect(TracerService)(Effect.gen(function* () {
  const { builtIn, scheduler, wheel } = yield* parts("builtIn", "scheduler", "wheel")
  return new Tracer({ setObserver: yield* observerPlace, ruleTexts: builtIn.rules.texts, wheel, scheduler })
}))
