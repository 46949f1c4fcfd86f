// Decides which stored settings a node starts with: the latest revision, or else the one that it had applied before, or
// else those tables of the latest revision that work.
// Stored settings never keep a node from starting. If a table that limits access is left out, the listeners
// that it guards stay closed.
import { Effect, Result } from "effect"
import { catalogOf } from "../../../config/Catalog.ts"
import { changeErrors } from "../../../config/guard/changeErrors.ts"
import type { KeyError } from "../../../config/guard/tablesOf.ts"
import { httpTable } from "../../../config/httpListeners.ts"
import type { LoadedSettings } from "../../../config/loadSettings.ts"
import type { Settings } from "../../../config/Settings.ts"
import { isTooLarge } from "../../../config/stored/changeValues.ts"
import { tableOf } from "../../../config/stored/keys.ts"
import { changedKeys, noRevision, type Revision, type StoredValues } from "../../../config/stored/Revision.ts"
import { errorLine, valuesInEffect, withStored } from "../../../config/stored/withStored.ts"
import type { OpenPorts } from "./nodeErrors.ts"

export type Check = (settings: Settings) => Effect.Effect<ReadonlyArray<KeyError>>

/** Reads the files of the settings. Without `open` it tries no port. Its code is loaded at the first check. */
export const checkOnNode = (open?: OpenPorts): Check => (settings) =>
  Effect.flatMap(Effect.promise(() => import("./nodeErrors.ts")), ({ nodeErrors }) => nodeErrors(settings, open))

export interface SettingsInForce {
  /** The file, the environment and the flags. */
  readonly base: LoadedSettings
  /** The same with the stored settings. */
  readonly loaded: LoadedSettings
  readonly revision: Revision
  /** If the node has only a part of the stored settings: the tables that it lacks. `revision` is `noRevision` then. */
  readonly leftOut: ReadonlyArray<string>
}

export interface UsableSettings extends SettingsInForce {
  /** The reasons why the latest revision is not in force. */
  readonly errors: ReadonlyArray<KeyError>
}

export const withoutStored = (base: LoadedSettings): UsableSettings => ({
  base,
  loaded: base,
  revision: noRevision,
  leftOut: [],
  errors: []
})

/** Fails with the errors of the values, or else with those that `check` finds. */
export const checkedSettings = Effect.fnUntraced(function* (base: LoadedSettings, values: StoredValues, check: Check) {
  const loaded = yield* Effect.fromResult(withStored(base, values))
  const errors = yield* check(loaded.settings)
  return errors.length === 0 ? loaded : yield* Effect.fail(errors)
})

/** A merge is valid unless it has an error that neither side has, or sends a secret to an address of the other side. */
export const mergeValidator = (base: LoadedSettings, check: Check) =>
  Effect.fnUntraced(function* ([one, other]: readonly [Revision, Revision]) {
    const invalidKeys = (values: StoredValues) =>
      Effect.match(checkedSettings(base, values, check), {
        onSuccess: () => [],
        onFailure: (errors) => errors.map(({ key }) => key)
      })
    const leaksSecret = (values: StoredValues, owner: Revision, rival: Revision) => {
      const both = Result.all([withStored(base, owner.values), withStored(base, values)])
      const own = new Set(changedKeys(rival.values, values))
      const ofRival = [...values.keys()].filter((key) => !own.has(key))
      return Result.isSuccess(both) &&
        changeErrors(both.success[0].settings, both.success[1].settings, ofRival).some(({ key }) => own.has(key))
    }
    const known = new Set([...yield* invalidKeys(one.values), ...yield* invalidKeys(other.values)])
    return (values: StoredValues) =>
      isTooLarge(values) || leaksSecret(values, one, other) || leaksSecret(values, other, one)
        ? Effect.succeed(false)
        : Effect.map(invalidKeys(values), (keys) => keys.every((key) => known.has(key)))
  })

export const usableSettings = Effect.fnUntraced(function* (
  base: LoadedSettings,
  [latest, applied]: readonly [latest: Revision, applied?: Revision | undefined],
  check: Check
): Effect.fn.Return<UsableSettings> {
  const values = valuesInEffect(base, latest.values)
  if (values.size === 0) return { ...withoutStored(base), revision: latest }
  const whole = yield* Effect.result(checkedSettings(base, values, check))
  if (Result.isSuccess(whole)) return { base, loaded: whole.success, revision: latest, leftOut: [], errors: [] }
  const errors = whole.failure
  if (applied !== undefined && applied !== latest) {
    const former = yield* Effect.result(checkedSettings(base, applied.values, check))
    if (Result.isSuccess(former)) return { base, loaded: former.success, revision: applied, leftOut: [], errors }
  }
  const { leftOut, loaded } = yield* workingTables(base, values, check)
  // The errors are those of the file then, and the start reports them as usual.
  if (leftOut.length === 0) return { base, loaded, revision: latest, leftOut, errors: [] }
  const settings = withoutUnguarded(loaded.settings, leftOut)
  return { base, loaded: { ...loaded, settings }, revision: noRevision, leftOut, errors }
})

/** Adds as many tables as possible to `base`. It halves a group that adds an error, so few checks are needed. */
const workingTables = Effect.fnUntraced(function* (base: LoadedSettings, values: StoredValues, check: Check) {
  const ofBase = new Set((yield* check(base.settings)).map(errorLine))
  const added: Check = (next) => Effect.map(check(next), (all) => all.filter((one) => !ofBase.has(errorLine(one))))
  const catalog = catalogOf(base.settings)
  let leftOut = [...new Set([...values.keys()].map((key) => tableOf(catalog, key)))]
  let loaded = base
  const add = (tables: ReadonlyArray<string>): Effect.Effect<void> =>
    Effect.suspend(() => {
      const others = leftOut.filter((table) => !tables.includes(table))
      const tried = new Map([...values].filter(([key]) => !others.includes(tableOf(catalog, key))))
      const half = tables.length >> 1
      return Effect.matchEffect(checkedSettings(base, tried, added), {
        onSuccess: (working) => Effect.sync(() => void ([loaded, leftOut] = [working, others])),
        onFailure: () => half === 0 ? Effect.void : Effect.andThen(add(tables.slice(0, half)), add(tables.slice(half)))
      })
    })
  // A table may need another one that comes later, as a message rule needs its sink.
  for (let before = Infinity; leftOut.length > 0 && leftOut.length < before;) {
    before = leftOut.length
    yield* add(leftOut)
  }
  return { leftOut, loaded }
})

const guardsAllClients = (table: string): boolean => /^(?:access$|auth)/.test(table)

const withoutUnguarded = (settings: Settings, leftOut: ReadonlyArray<string>): Settings => {
  const closesAll = leftOut.some(guardsAllClients)
  const closedIf = <A extends object>(isClosed: boolean, one: A): A => isClosed ? { ...one, enabled: false } : one
  const { http, http_listeners, listeners } = settings
  const closesUsers = closesAll || leftOut.includes(`listeners.${http.usersOf}`)
  return {
    ...settings,
    listeners: listeners.map((one) => closedIf(closesAll || leftOut.includes(`listeners.${one.name}`), one)),
    http: closedIf(leftOut.includes("http"), closesUsers ? { ...http, usersOf: "" } : http),
    http_listeners: http_listeners.map((one) => closedIf(leftOut.includes(httpTable(one)), one))
  }
}

/** Says what the node does instead of applying the latest revision. */
export const insteadOfLatest = ({ leftOut, revision }: SettingsInForce): string => {
  if (leftOut.length === 0) return `It keeps revision ${revision.number}, which may let other clients in.`
  const closed = leftOut.some(guardsAllClients) ? ", and keeps all MQTT listeners closed" : ""
  return `It runs without the stored settings of ${leftOut.join(", ")}${closed}.`
}
