// Works out the settings that a change would give, and refuses the change if they are wrong or forbidden. It stores and
// applies nothing. A change begins with this, and so does the test of a draft.
import { Effect } from "effect"
import { createHmac, randomBytes } from "node:crypto"
import type { Catalog } from "../../config/Catalog.ts"
import { changeErrors } from "../../config/guard/changeErrors.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import { type Change, type ChangedValues, changeValues } from "../../config/stored/changeValues.ts"
import { isWithinTable, tableOf } from "../../config/stored/keys.ts"
import type { Revision, StoredValues } from "../../config/stored/Revision.ts"
import { hasHiddenPart, shownValue } from "../../config/stored/shownValues.ts"
import { errorLine, fixedAt, withStored } from "../../config/stored/withStored.ts"
import { clientLimit } from "../../metrics/generalAlerts.ts"
import { Invalid, type KeyError, refuse, Refused } from "../errors.ts"
import { ctlPrincipal, CurrentPrincipal } from "../Principal.ts"
import type { Parts } from "../server/NodeParts.ts"
import { guessMinutes } from "../server/RequestLimits.ts"
import { usableSettings } from "./stored/usableSettings.ts"

export interface Draft extends ChangedValues {
  /** The revision that the change begins with. */
  readonly parent: Revision
  readonly before: LoadedSettings
  readonly after: LoadedSettings
}

/** The message has one line for each error. */
const withLines = (all: ReadonlyArray<KeyError>) => {
  const faults = all.slice(0, 100)
  return { message: faults.map(errorLine).join("\n"), faults }
}

export const invalid = (errors: ReadonlyArray<KeyError>): Invalid => new Invalid(withLines(errors))

export const refused = (code: NonNullable<Refused["code"]>, errors: ReadonlyArray<KeyError>): Refused =>
  new Refused({ ...withLines(errors), code })

/** Returns the reason if this node takes no changes. */
export const readOnlyBecause = ({ nodeSettings: { inForce, mode } }: Parts<"nodeSettings">): string | undefined => {
  if (mode !== "off") return undefined
  const origin = fixedAt(inForce.base, "admin.stored_settings")
  return `Stored settings are switched off (${origin ?? "admin.stored_settings"}). Change the settings file.`
}

/** `restored` replaces all stored values, before `change` applies. */
export const draftChange = Effect.fnUntraced(function* (
  node: Parts<"log" | "nodeSettings" | "requestLimits" | "scheduler">,
  change: Change,
  restored?: StoredValues
): Effect.fn.Return<Draft, Invalid | Refused, CurrentPrincipal> {
  const message = readOnlyBecause(node)
  if (message !== undefined) return yield* new Refused({ message, code: "switched_off" })
  const { inForce: { base }, revisions: { catalog, latest: parent } } = node.nodeSettings
  const changed = yield* Effect.mapError(
    Effect.fromResult(changeValues(catalog, restored ?? parent.values, change)),
    invalid
  )
  yield* limitGuesses(node, changed)
  const fixed = fixedErrors(base, changed.setKeys, change.unset ?? [], parent.values)
  if (fixed.length > 0) return yield* refused("set_elsewhere", fixed)
  const after = yield* Effect.mapError(Effect.fromResult(withStored(base, changed.values)), invalid)

  // The latest revision counts here, even if this node could not apply it.
  const { leftOut, loaded: before } = yield* usableSettings(base, [parent], () => Effect.succeed([]))
  const setKeys = restored === undefined ? changed.setKeys : [...restored.keys()]
  const errors = [
    // `withStored` has guarded the secrets of the file, which no change can set again.
    ...changeErrors(before.settings, after.settings, setKeys).filter(({ key }) => fixedAt(base, key) === undefined),
    ...keptSecrets(catalog, changed, setKeys, leftOut)
  ]
  return errors.length > 0 ? yield* invalid(errors) : { values: changed.values, setKeys, parent, before, after }
})

/** A stored key can be removed even if another location overrides it. */
const fixedErrors = (
  base: LoadedSettings,
  set: ReadonlyArray<string>,
  unset: ReadonlyArray<string>,
  stored: StoredValues
): ReadonlyArray<KeyError> =>
  [...set, ...unset.filter((table) => ![...stored.keys()].some((key) => isWithinTable(key, table)))].flatMap((key) => {
    const origin = fixedAt(base, key)
    return origin === undefined ? [] : [{ key, message: `it is set by ${origin}. Change it there, or remove it there` }]
  })

/** `changeErrors` cannot compare the address of a table that has errors. So a repair must write its secrets again. */
const keptSecrets = (
  catalog: Catalog,
  { values }: ChangedValues,
  setKeys: ReadonlyArray<string>,
  invalidTables: ReadonlyArray<string>
): ReadonlyArray<KeyError> =>
  [...values]
    .filter(([key]) => invalidTables.includes(tableOf(catalog, key)) && !setKeys.includes(key))
    .filter(([key, value]) => hasHiddenPart(shownValue(catalog, key, value)))
    .map(([key]) => ({ key, message: "its table had an error, so write this secret again" }))

const salt = randomBytes(32)

/**
 * The response to a change shows whether a value equals the stored one, also in a dry run or a test. So each value for
 * a stored secret counts as a guess, whether it is right or not.
 */
const limitGuesses = Effect.fnUntraced(
  function* (node: Parts<"log" | "nodeSettings" | "requestLimits" | "scheduler">, { setKeys, values }: ChangedValues) {
    const principal = yield* CurrentPrincipal
    if (principal === ctlPrincipal) return
    const { log, scheduler: { now } } = node
    const guard = node.requestLimits.secretGuesses
    const { catalog, latest } = node.nodeSettings.revisions
    for (const key of setKeys) {
      const stored = latest.values.get(key)
      if (stored === undefined || !hasHiddenPart(shownValue(catalog, key, stored))) continue
      const guesser = { address: "", clientId: key }
      if (guard.pauseOf(guesser, now) !== undefined) {
        const message =
          `${key}: too many different values for this secret. Wait ${guessMinutes} minutes, or use emqttd ctl on the node.`
        return yield* refuse(message)
      }
      const fields = { key, by: principal.name, address: principal.subject.address }
      const guess = createHmac("sha256", salt).update(JSON.stringify(values.get(key))).digest("base64")
      if (guard.failed(guesser, guess, now).length > 0) {
        log.warning("too many values for a stored secret", fields, clientLimit)
      } else log.info("value for a stored secret received", fields)
    }
  }
)
