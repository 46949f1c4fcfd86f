// Checks the values that `emqttd init` is about to store.
import { Effect, Result, type Schema } from "effect"
import { catalog } from "../../app/settings/catalog.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { plain } from "../../base/terminal/render.ts"
import { readHosts } from "../../broker/listener/certificates/hostNames.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import { changeValues } from "../../config/stored/changeValues.ts"
import { errorLine, valuesInEffect, withStored } from "../../config/stored/withStored.ts"

export type Values = Readonly<Record<string, Schema.Json>>

/** Returns the settings that the broker would have with these stored values. */
export const withValues = (base: LoadedSettings, set: Values) =>
  Result.gen(function* () {
    const { values } = yield* changeValues(catalog, new Map(), { set })
    const { originOf, settings } = yield* withStored(base, values)
    return { settings, originOf, stored: valuesInEffect(base, values) }
  }).pipe(Result.mapError((errors) => errors.map(errorLine)))

/** Like `withValues`, but an error ends the command. */
export const tryValues = (base: LoadedSettings, set: Values) =>
  Effect.catch(
    Effect.fromResult(withValues(base, set)),
    (errors) => exitWith(ExitCode.Usage, errors.map((error) => `emqttd: ${plain(error)}`))
  )

export const hostsIn = (list: string) => readHosts(list.split(/[\s,]+/).filter((host) => host !== ""))
