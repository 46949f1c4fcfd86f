// Stops the time of a broker in this process. Meanwhile no deadline passes and no rate limit recovers, however slow the
// machine is. The broker still serves its clients.

const clocks = new WeakMap()

/** Replaces the function `owner[name]`, which reads a clock. */
const clockOf = (owner, name) => {
  if (!clocks.has(owner)) {
    const clock = { read: owner[name].bind(owner), stops: 0, stoppedAt: 0, lostMillis: 0 }
    owner[name] = () => (clock.stops > 0 ? clock.stoppedAt : clock.read()) - clock.lostMillis
    clocks.set(owner, clock)
  }
  return clocks.get(owner)
}

const stop = (clock): () => void => {
  if (clock.stops++ === 0) clock.stoppedAt = clock.read()
  return () => {
    if (--clock.stops === 0) clock.lostMillis += clock.read() - clock.stoppedAt
  }
}

/** Returns a function that lets the time continue from where it stopped. Concurrent tests may stop the same clock. */
export const stopClock = (broker): () => void => stop(clockOf(broker.services.scheduler, "readClock"))

export const advanceClock = (broker, millis: number): void => {
  clockOf(broker.services.scheduler, "readClock").lostMillis -= millis
}

/** Stops the time of all brokers in this process. A broker of the npm package does not show its own clock. */
export const stopAllClocks = (): () => void => stop(clockOf(performance, "now"))
