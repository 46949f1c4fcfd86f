// Keeps the compiler from spending memory on a broker with little work. Only for a broker that has the process to
// itself, because it affects all code of the thread.
import { Effect } from "effect"
import { CompilerPacer, deferCompiler, loadWindowMillis, resumeCompiler } from "../platform/compiler.ts"
import type { Broker } from "./Broker.ts"

/** Most code of a start runs once. Only the recovery of a large store takes longer, and gains from the compiler. */
const longStartMillis = 500

/** The nodes of a cluster are never quiet, and crowded workers would seem so. */
const pace = ({ clusteredNode, services: { scheduler, wheel } }: Broker): void => {
  if (clusteredNode !== undefined) return resumeCompiler()
  const pacer = new CompilerPacer()
  const onTimer = (): void => {
    pacer.look()
    wheel.reschedule(timer, scheduler.now + loadWindowMillis)
  }
  const timer = wheel.schedule(scheduler.now + loadWindowMillis, { onTimer, neededAt: Infinity })
}

export const withPacedCompiler = <E, R>(start: Effect.Effect<Broker, E, R>): Effect.Effect<Broker, E, R> =>
  Effect.suspend(() => {
    deferCompiler()
    const longStart = setTimeout(resumeCompiler, longStartMillis)
    return start.pipe(
      Effect.ensuring(Effect.sync(() => clearTimeout(longStart))),
      Effect.tap((broker) => Effect.sync(() => pace(broker)))
    )
  })
