// Keeps the compiler from spending memory on a small machine with little work. Only for a broker that has the process to
// itself, because it affects all code of the thread. Code that first runs while the compiler waits stays slow for long.
import { Effect } from "effect"
import { CompilerPacer, loadWindowMillis, resumeCompiler } from "../base/platform/compiler.ts"
import { isMemorySmall } from "../base/platform/memoryLimit.ts"
import type { Broker } from "./Broker.ts"

const pace = ({ clusteredNode, services: { scheduler, wheel } }: Broker): void => {
  // The nodes of a cluster are never quiet, and crowded workers would seem so.
  if (clusteredNode !== undefined) return resumeCompiler()
  const pacer = new CompilerPacer()
  const onTimer = (): void => {
    pacer.look()
    wheel.reschedule(timer, scheduler.now + loadWindowMillis)
  }
  const timer = wheel.schedule(scheduler.now + loadWindowMillis, { onTimer, neededAt: Infinity })
}

export const paceCompiler = <A extends Broker, E, R>(start: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  isMemorySmall()
    ? Effect.tap(start, (broker) => Effect.sync(() => pace(broker)))
    : Effect.andThen(Effect.sync(resumeCompiler), start)
