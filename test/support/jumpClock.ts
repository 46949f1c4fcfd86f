import type { Broker } from "../../src/app/Broker.ts"
import { Overload } from "../../src/broker/listener/Overload.ts"

/**
 * Moves the broker's clock forward. Its next tick then seems late, and two such ticks in a row would be an overload. So
 * this broker no longer measures the lag of its event loop. The jump is no silence of its peers either.
 */
export const jumpClock = (broker: Broker, millis: number): void => {
  const { clusteredNode, overload, services: { scheduler: { clock } } } = broker
  overload.tick = (now) => Overload.prototype.tick.call(overload, now, 0)
  for (const link of clusteredNode?.links.links.values() ?? []) link.lastHeard += millis
  clock.start(clock.now() + millis)
}
