// Tells a person at a terminal why a request of `emqttd ctl` takes long. Scripts get no such lines.
import { Effect } from "effect"
import { printNotice } from "../../base/terminal/printNotice.ts"
import type { TimeLimits } from "../timeLimits.ts"

const quietSeconds = 3
const repeatSeconds = 10

const report = Effect.fnUntraced(function* ({ clientSeconds, waitsFor }: TimeLimits) {
  yield* Effect.sleep(quietSeconds * 1000)
  for (let seconds = quietSeconds;; seconds += repeatSeconds) {
    printNotice(`Waiting for ${waitsFor}: ${seconds} s of at most ${clientSeconds} s`)
    yield* Effect.sleep(repeatSeconds * 1000)
  }
})

export const withProgress = <A, E>(request: Effect.Effect<A, E>, limits: TimeLimits): Effect.Effect<A, E> =>
  process.stderr.isTTY ? Effect.raceFirst(request, Effect.andThen(report(limits), Effect.never)) : request
