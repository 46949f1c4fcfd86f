// The response to a change shows whether a value equals the stored one, also in a dry run or a test. So each value for a
// stored secret counts as a guess, whether it is right or not.
import { Effect } from "effect"
import { createHmac, randomBytes } from "node:crypto"
import { FailureGuard } from "../../access/authentication/FailureGuard.ts"
import type { ChangedValues } from "../../config/stored/changeValues.ts"
import { hasHiddenPart, shownValue } from "../../config/stored/shownValues.ts"
import { refuse } from "../errors.ts"
import { ctlPrincipal, CurrentPrincipal } from "../Principal.ts"
import { type ManagedNode, oncePerNode } from "../server/ManagedNode.ts"

/** Different values for one key. The dashboard sends a dry run at each pause in typing. */
const mostGuesses = 100
const minutes = 10

const salt = randomBytes(32)

/** The keys of settings take the place of client ids, so a further API key or address brings no further guess. */
const guardOf = oncePerNode(() =>
  new FailureGuard({
    failuresPerAddress: 0,
    failuresPerClientId: mostGuesses,
    failureWindowMillis: minutes * 60_000,
    failurePauseMillis: minutes * 60_000,
    failuresRemembered: 10_000
  })
)

export const limitGuesses = Effect.fnUntraced(function* (node: ManagedNode, { setKeys, values }: ChangedValues) {
  const principal = yield* CurrentPrincipal
  if (principal === ctlPrincipal) return
  const { log, scheduler: { now } } = node.services
  const guard = guardOf(node)
  for (const key of setKeys) {
    const stored = node.nodeSettings.revisions.latest.values.get(key)
    if (stored === undefined || !hasHiddenPart(shownValue(key, stored))) continue
    const guesser = { address: "", clientId: key }
    if (guard.pauseOf(guesser, now) !== undefined) {
      const message =
        `${key}: too many different values for this secret. Wait ${minutes} minutes, or use emqttd ctl on the node.`
      return yield* refuse(message)
    }
    const fields = { key, by: principal.name, address: principal.subject.address }
    const guess = createHmac("sha256", salt).update(JSON.stringify(values.get(key))).digest("base64")
    if (guard.failed(guesser, guess, now).length > 0) log.warning("too many values for a stored secret", fields)
    else log.info("value for a stored secret received", fields)
  }
})
