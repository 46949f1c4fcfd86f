// Reports the actor that blocked all others for the longest time. The scheduler reports each long run, and the clock's
// tick writes one line for several seconds, so a slow machine does not fill the log.
import { Connection } from "../connection/Connection.ts"
import type { Counters } from "../metrics/Counters.ts"
import type { EventLog, LogFields } from "../metrics/EventLog.ts"
import { Actor } from "../otp/Actor.ts"
import type { Task } from "../otp/Scheduler.ts"
import { Session } from "../session/Session.ts"

/**
 * An actor's run is reported if it takes longer than this, in ms. A shorter delay may only mean that other programs had
 * the processor.
 */
export const slowMillis = 100
const pauseMillis = 10_000

export class SlowActors {
  private readonly counters: Counters
  private readonly log: EventLog
  private longest: { readonly fields: LogFields; readonly millis: number } | undefined
  private runs = 0
  private quietUntil = 0

  constructor(counters: Counters, log: EventLog) {
    this.counters = counters
    this.log = log
  }

  report(task: Task, millis: number): void {
    this.counters.actors_slow_total++
    this.runs++
    if (millis > (this.longest?.millis ?? 0)) this.longest = { fields: fieldsOf(task), millis }
  }

  tick(now: number): void {
    const { longest, runs } = this
    if (longest === undefined || now < this.quietUntil) return
    const milliseconds = Math.round(longest.millis)
    this.log.warning("one actor kept all others waiting", { ...longest.fields, milliseconds, slow_runs: runs })
    this.quietUntil = now + pauseMillis
    this.longest = undefined
    this.runs = 0
  }
}

/** Names a session or a connection by its client. */
const fieldsOf = (task: Task): LogFields => {
  if (task instanceof Connection) return { actor: task.name, client_id: task.clientId }
  if (task instanceof Session) return { actor: "session", client_id: task.clientId }
  return { actor: task instanceof Actor ? task.name : task.constructor.name }
}
