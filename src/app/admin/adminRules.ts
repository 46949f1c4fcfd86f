// The actions of the management API on the built-in access rules, which the node keeps itself. It answers when the
// change is on disk.
import { Effect } from "effect"
import type { InForce } from "../../access/rules/Authorization.ts"
import type { RulesInvalid } from "../../access/rules/loadRules.ts"
import { builtIn, type RuleDatabase } from "../../access/rules/RuleDatabase.ts"
import type { AdminRules } from "../../admin/AdminNode.ts"
import { Refused } from "../../manage/faults.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import type { Journal } from "../../store/Journal.ts"
import { awaitDisk } from "./awaitDisk.ts"
import { logChange } from "./logChange.ts"

/** `reload` reads the rule files again. */
export const adminRules = (
  rules: RuleDatabase,
  inForce: InForce,
  { journal, log }: { readonly journal: Journal; readonly log: EventLog },
  reload: Effect.Effect<void, RulesInvalid>
): AdminRules => ({
  reload: Effect.andThen(
    logChange(log, "reload of the access rules requested", {}),
    Effect.mapError(reload, ({ message }) => new Refused({ message }))
  ),
  list: () => rules.list.map(({ number, table }) => ({ number, rule: table })),
  add: ({ before, rule }) =>
    Effect.suspend(() => {
      const added = rules.add(rule, before)
      if (typeof added === "string") return Effect.fail(new Refused({ message: added }))
      return logChange(log, "access rule added", { rule: `${builtIn}:${added.number}` }).pipe(
        Effect.andThen(awaitDisk(journal, added.batch)),
        Effect.as({ number: added.number, asked: inForce.authorization.asks(builtIn) })
      )
    }),
  replace: (removed, added) =>
    Effect.gen(function* () {
      const numbers: Array<number> = []
      let last = 0
      for (const { before, rule } of added) {
        const one = rules.add(rule, before)
        if (typeof one === "string") {
          for (const number of numbers) rules.remove(number)
          return yield* new Refused({ message: one })
        }
        numbers.push(one.number)
        last = one.batch
      }
      const gone = removed.filter((number) => {
        const one = rules.remove(number)
        last = one?.batch ?? last
        return one !== undefined
      })
      for (const number of numbers) yield* logChange(log, "access rule added", { rule: `${builtIn}:${number}` })
      for (const number of gone) yield* logChange(log, "access rule removed", { rule: `${builtIn}:${number}` })
      yield* awaitDisk(journal, last)
    }),
  isAsked: () => inForce.authorization.asks(builtIn),
  remove: (number) =>
    Effect.suspend(() => {
      const removed = rules.remove(number)
      if (removed === undefined) return Effect.succeed(false)
      return logChange(log, "access rule removed", { rule: `${builtIn}:${number}` }).pipe(
        Effect.andThen(awaitDisk(journal, removed.batch)),
        Effect.as(true)
      )
    })
})
