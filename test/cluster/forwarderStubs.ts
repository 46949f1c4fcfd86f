// The options of a forwarder that runs without the other parts of its node.
import { HybridClock } from "../../src/cluster/HybridClock.ts"
import { Observers } from "../../src/metrics/Observers.ts"

export const forwarderStubs = (now: () => number) => ({
  now,
  observers: new Observers(),
  clock: new HybridClock(now),
  names: { nameOf: () => "", numberOf: () => -1 },
  stores: { down: new Set(), full: new Map() },
  replaced: () => ({ ownStore: undefined, heard: () => {}, holds: () => false }),
  subscriptionsOn: () => "",
  isRemoved: () => false,
  isUnsettled: () => false,
  needsStore: () => true,
  mayOpen: () => true,
  isBusy: () => false,
  onOpen: () => {},
  onDrop: () => {},
  onDropped: () => {},
  onLoss: () => {},
  onRoom: () => {}
})
