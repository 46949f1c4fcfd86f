// Runs the Effects of access control through an AdmissionQueue. The fiber of a login carries its applicant, so every
// queue on its way knows whose work it is and how long it may wait.
import { Context, Effect } from "effect"
import { type AdmissionQueue, Applicant, type Busy } from "../base/otp/AdmissionQueue.ts"
import { networkKey } from "../base/platform/addresses.ts"

export const CurrentApplicant = Context.Reference<Applicant | undefined>("emqttd/CurrentApplicant", {
  defaultValue: () => undefined
})

interface Client {
  readonly address?: string | undefined
  readonly userName?: string | undefined
  readonly listener?: string | undefined
}

/** Networks, user names and listeners share each queue fairly. The logins of operators count as a listener. */
export const applicantOf = ({ address = "", listener = "", userName = "" }: Client, maxWaitMillis?: number) =>
  new Applicant([networkKey(address), userName, listener], maxWaitMillis)

/** Many clients give up after 10 s, and some sooner. */
const longestWaitMillis = 5_000

/** How long a login may wait in queues, if its result is due within `timeoutMillis`. */
export const loginWaitMillis = (timeoutMillis: number): number => Math.min(longestWaitMillis, timeoutMillis / 2)

/**
 * Runs the work when the queue has a slot for it. An interruption leaves the queue, but does not stop work that has
 * begun. So clients that disconnect early cannot make the broker do more work at a time, or open ever more connections.
 * Without a current applicant there is no limit for the waiting time.
 */
export const whenAdmitted = <A, E, B, F>(
  queue: AdmissionQueue,
  work: Effect.Effect<A, E>,
  onBusy: (why: Busy) => Effect.Effect<B, F>,
  weight = 1
): Effect.Effect<A | B, E | F> =>
  Effect.contextWith((context: Context.Context<never>) =>
    Effect.callback<A | B, E | F>((resume) =>
      Effect.sync(queue.enter({
        applicant: Context.get(context, CurrentApplicant) ?? applicantOf({}),
        weight,
        begin: (finish) =>
          void Effect.runForkWith(context)(work).addObserver((exit) => {
            finish()
            resume(exit)
          }),
        refuse: (why) => resume(onBusy(why))
      }))
    )
  )
