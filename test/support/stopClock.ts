// Stops the time of a broker in this process. Meanwhile no deadline passes and no rate limit recovers, however slow the
// machine is. The broker still serves its clients.

const clocks = new WeakMap()

const clockOf = (scheduler) => {
  if (!clocks.has(scheduler)) {
    const clock = { read: scheduler.readClock, stops: 0, stoppedAt: 0, lostMillis: 0 }
    scheduler.readClock = () => (clock.stops > 0 ? clock.stoppedAt : clock.read()) - clock.lostMillis
    clocks.set(scheduler, clock)
  }
  return clocks.get(scheduler)
}

/** Returns a function that lets the time continue from where it stopped. Concurrent tests may stop the same clock. */
export const stopClock = (broker): () => void => {
  const clock = clockOf(broker.services.scheduler)
  if (clock.stops++ === 0) clock.stoppedAt = clock.read()
  return () => {
    if (--clock.stops === 0) clock.lostMillis += clock.read() - clock.stoppedAt
  }
}
