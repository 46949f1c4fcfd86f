import type { Session } from "../../src/broker/session/Session.ts"

/** The end of each session fills a whole turn of the scheduler, as on an overloaded machine. */
export const slowDownEnds = (sessions: Iterable<Session>): void => {
  for (const session of sessions) {
    const terminate = session.terminate.bind(session)
    session.terminate = (...all) => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10)
      terminate(...all)
    }
  }
}
