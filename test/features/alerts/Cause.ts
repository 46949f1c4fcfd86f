// A row of everyKind.long.test.ts. Each file in causes/ exports `causes`, a list of rows.
import type { LoadedSettings } from "../../../src/config/loadSettings.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import type { AlertKind } from "../../../src/metrics/AlertKind.ts"
import type { OpenEngine } from "../../../src/store/Engine.ts"
import type { InnerBroker } from "../../support/innerBroker.ts"

export type Change = (settings: Settings) => Settings | LoadedSettings

/** What a row works with. A row cleans up its other things with `onTestFinished`. */
export interface Scene {
  /**
   * Starts a broker that stops with the test. The test watches the last one that the row has started in this way, and
   * adds its channel to the settings.
   */
  readonly start: (change?: Change, openEngine?: OpenEngine) => Promise<InnerBroker>
  /** Starts a broker that the test does not watch, such as the remote one of a bridge. */
  readonly startOther: (change?: Change) => Promise<InnerBroker>
  /** Adds the test's channel to settings for a reload. `currentSettings` has it already. */
  readonly withChannel: (loaded: LoadedSettings) => LoadedSettings
  /** Moves the clock of the watched broker forward, and runs its checks. Keep alives can run out. */
  readonly pass: (millis: number) => Promise<void>
}

export interface Caused {
  /** The subject that the alert must have. */
  readonly subject?: string
  readonly message?: RegExp
  readonly count?: number
  /**
   * Removes the cause. A kind that a check finds needs this. The test itself lets the time of other kinds pass, or
   * acknowledges them.
   */
  readonly end?: () => unknown
}

export interface Cause {
  readonly kind: AlertKind
  /** Tells apart the rows of one kind. */
  readonly name?: string
  /** False skips the row, as `onlyIf` does. */
  readonly applies?: boolean
  /**
   * Causes the alert as a real installation would. The test waits until it has begun, and then moves the clock until
   * the channel has it. So a cause has to outlast the `delayMillis` of its kind.
   */
  readonly cause: (scene: Scene) => Promise<Caused>
}
