import { assert } from "@effect/vitest"
import { Result } from "effect"
import { decodeSettings } from "../../../src/app/settings/catalog.ts"
import { environmentSource } from "../../../src/config/environment.ts"
import { parseSettings } from "../../../src/config/parseSettings.ts"
import type { Texts } from "./objects.ts"

/** The settings that the broker reads from a file and the environment. Throws if they have an error. */
export const decoded = (toml: string, environment: Texts = {}) => {
  assert.isNotEmpty(toml)
  const sources = [Result.getOrThrow(parseSettings("emqttd.toml", toml)), environmentSource(environment)]
  return Result.getOrThrowWith(decodeSettings(sources), (errors) => new Error(JSON.stringify(errors)))
}
