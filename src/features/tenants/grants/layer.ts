// Tells the operator of each source of logins that lacks a grant: by an alert, and once in the log.
import { Effect, Layer } from "effect"
import { parts } from "../../../manage/feature/parts.ts"
import { makeChecks } from "./checks.ts"

export const layer = Layer.effectDiscard(Effect.gen(function* () {
  const node = yield* parts("builtIn", "currentSettings", "features", "log", "monitor")
  const checks = makeChecks()
  node.monitor.add(node, checks)
  // The log of the start has the missing lines, also if the monitor runs already.
  for (const { find } of checks) find(node)
}))
