// Keeps the compiler from spending memory on a broker with little work. Only for a broker that has the process to
// itself, because it affects all code of the thread.
import { CompilerPacer, loadWindowMillis, resumeCompiler } from "../platform/compiler.ts"
import type { Broker } from "./Broker.ts"

export const paceCompiler = ({ clusteredNode, services: { scheduler, wheel } }: Broker): void => {
  // The nodes of a cluster are never quiet, and crowded workers would seem so.
  if (clusteredNode !== undefined) return resumeCompiler()
  const pacer = new CompilerPacer()
  const onTimer = (): void => {
    pacer.look()
    wheel.reschedule(timer, scheduler.now + loadWindowMillis)
  }
  const timer = wheel.schedule(scheduler.now + loadWindowMillis, { onTimer, neededAt: Infinity })
}
