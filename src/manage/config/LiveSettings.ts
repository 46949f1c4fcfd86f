// The settings in force, and the reactions of the broker's parts to new ones. Each part registers its own at the start.
// A change has three stages. Within a stage, the parts react in the order in which they have started.
import { Effect } from "effect"
import { changedForRestart, withLiveTables } from "../../config/changedSettings.ts"
import type { Settings } from "../../config/Settings.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { insecureSetup } from "../../metrics/generalAlerts.ts"
import type { Reloaded } from "../node/api.ts"
import { reloadFailed } from "./alerts.ts"

export interface SettingsChange {
  readonly former: Settings
  /** The new settings as they were given, also those that need a restart. */
  readonly next: Settings
  /** False for stored settings. They leave alone what only the file can set, such as plugins. */
  readonly isReload: boolean
  /** A part that keeps its former settings adds a line for the operator. */
  readonly errors: Array<string>
  readonly failedListeners: Array<string>
  /** Adds to `errors`, and writes to the log. */
  readonly refuse: (part: string, errors: ReadonlyArray<string>) => Effect.Effect<void>
}

type Reaction = (change: SettingsChange) => Effect.Effect<unknown>

export class LiveSettings {
  /** The settings of the start, with the live tables of the last change (config/changedSettings.ts). */
  current: Settings
  private readonly atStart: Settings
  private readonly log: EventLog
  private readonly before: Array<Reaction> = []
  private readonly during: Array<(current: Settings, change: SettingsChange) => void> = []
  private readonly after: Array<Reaction> = []

  constructor(atStart: Settings, log: EventLog) {
    this.current = this.atStart = atStart
    this.log = log
  }

  /** For access control and secrets. They must be in force before a new listener lets clients in. */
  beforeChange(reaction: Reaction): void {
    this.before.push(reaction)
  }

  /** For parts that keep a copy of a setting. All of them get it in the turn in which `current` changes. */
  onChange(reaction: (current: Settings, change: SettingsChange) => void): void {
    this.during.push(reaction)
  }

  /** For parts that start and stop things, such as bridges and listeners. */
  afterChange(reaction: Reaction): void {
    this.after.push(reaction)
  }

  change(next: Settings, isReload: boolean): Effect.Effect<Reloaded> {
    return Effect.gen({ self: this }, function* () {
      const { atStart, log } = this
      const errors: Array<string> = []
      const refuse: SettingsChange["refuse"] = (part, found) =>
        Effect.sync(() => {
          for (const error of found) log.error(`${part} not changed`, { fault: error }, reloadFailed)
          errors.push(...found.map((error) => `${part} not changed: ${error}`))
        })
      const change: SettingsChange = { former: this.current, next, isReload, errors, failedListeners: [], refuse }
      const insecure = log.alerts.active.filter(({ kind }) => kind === insecureSetup).map((one) => ({ ...one }))
      for (const react of this.before) yield* react(change)
      // Access control has read its files again, and has repeated each warning that still holds.
      for (const { count, subject } of isReload && errors.length === 0 ? insecure : []) {
        const now = log.alerts.active.find((one) => one.kind === insecureSetup && one.subject === subject)
        if (now?.count === count) log.alerts.resolve(insecureSetup, subject)
      }
      const needRestart = changedForRestart(atStart, next)
      for (const key of needRestart) log.always("warning", "setting changed: needs a restart", { key })
      this.current = withLiveTables(atStart, next)
      for (const react of this.during) react(this.current, change)
      for (const react of this.after) yield* react(change)
      const failed = change.failedListeners
      if (isReload) log.always("info", "settings read again", { not_changed: failed.join(", ") || undefined })
      errors.push(...failed.map((name) => `listener ${name} not changed: the log says why`))
      return { faults: errors, need_restart: needRestart }
    })
  }
}
