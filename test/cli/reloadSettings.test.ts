import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { reloadSettings } from "../../src/cli/reloadSettings.ts"
import { systemd } from "../../src/cli/systemd.ts"
import type { LoadedSettings } from "../../src/config/loadSettings.ts"

const loaded: LoadedSettings = {
  settings: defaultSettings,
  file: "a.toml",
  hasContent: true,
  originOf: () => undefined,
  warnings: []
}

describe("a reload", () => {
  it.effect("that crashes, while it reads or while the broker changes, says so and leaves the next one to work", () =>
    Effect.gen(function* () {
      const crashes = ["read", "change"]
      const crashIn = (step: string) =>
        Effect.sync(() => {
          if (crashes[0] !== step) return
          crashes.shift()
          throw new RangeError(`crash in ${step}`)
        })
      const manager = yield* systemd({ notifySocket: undefined, watchdogMillis: undefined })
      const reload = reloadSettings(
        () => Effect.as(crashIn("change"), { faults: [], need_restart: [] }),
        manager,
        loaded,
        Effect.as(crashIn("read"), loaded)
      )
      const responses = [yield* reload, yield* reload, yield* reload]
      assert.deepStrictEqual(responses.map(({ faults }) => faults), [
        ["reading the settings again failed: RangeError: crash in read"],
        ["reading the settings again failed: RangeError: crash in change"],
        []
      ])
    }))
})
