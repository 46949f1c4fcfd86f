// Starts the message rules. Before sessions are restored, the rules declare their kind of session. Afterwards they
// attach to their sessions, before clients can publish. The code of the rules is loaded only if the settings have one.
import { Effect, type Scope } from "effect"
import type { Settings } from "../config/Settings.ts"
import type { MessageRules } from "../messageRules/MessageRules.ts"
import { RuleSessions } from "../messageRules/RuleSessions.ts"
import { Supervisor } from "../otp/Supervisor.ts"
import { eachRecord } from "../store/eachRecord.ts"
import type { StoreFailure } from "../store/Engine.ts"
import type { Foundation } from "./makeFoundation.ts"
import type { Core } from "./startCore.ts"
import type { DurableStore } from "./store/openStore.ts"

export interface RunningMessageRules {
  /** Undefined as long as the settings had no rule. */
  readonly current: MessageRules | undefined
  /** Returns the faults of the rules, one line each. Rules with a fault do nothing. */
  readonly apply: (settings: Settings) => Effect.Effect<ReadonlyArray<string>>
}

/** If a reader crashes, it ends and its rule attaches again. */
const crashes = { times: 100_000, withinMillis: 10_000 }

export const prepareMessageRules = Effect.fn("prepareMessageRules")(function* (
  { onCrash, settings }: Foundation,
  { root, services, sessions }: Core,
  { engine }: DurableStore
): Effect.fn.Return<RunningMessageRules, StoreFailure, Scope.Scope> {
  const supervisor = yield* Supervisor.make({
    name: "message rules",
    strategy: "one-for-one",
    intensity: crashes,
    onCrash
  })
  const fork = Effect.runForkWith(yield* Effect.context<never>())
  const ruleSessions = new RuleSessions(sessions)
  let current: MessageRules | undefined
  yield* Effect.addFinalizer(() => current?.stop ?? Effect.void)
  const load = Effect.gen(function* () {
    const { MessageRules } = yield* Effect.promise(() => import("../messageRules/MessageRules.ts"))
    const { setAsideKind } = yield* Effect.promise(() => import("../messageRules/SetAside.ts"))
    const made = new MessageRules({
      services,
      sessions,
      ruleSessions,
      supervisor,
      // The callers go on in a turn of their own, so a sink that answers at once cannot fill the stack.
      run: (effect, done) =>
        fork(
          Effect.yieldNow.pipe(
            Effect.andThen(effect),
            Effect.match({ onFailure: (failure) => done(failure), onSuccess: (success) => done(success) })
          )
        )
    })
    if (engine !== undefined) {
      yield* eachRecord(engine, setAsideKind, ({ key, value }) => made.setAside.restore(key, value))
    }
    root.startChild(supervisor.asChild)
    return made
  })
  /** The store may have sessions of rules that are not in the settings any more. */
  const hasFormerRules = (): boolean => ruleSessions.all().length > 0
  if (settings.message_rules.length > 0) current = yield* load
  return {
    get current() {
      return current
    },
    apply: (next) =>
      Effect.gen(function* () {
        if (current === undefined && next.message_rules.length === 0 && !hasFormerRules()) return []
        current ??= yield* load
        return yield* current.apply(next)
      }).pipe(Effect.catch(({ message }: StoreFailure) => Effect.succeed([message])))
  }
})
