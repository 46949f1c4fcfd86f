// Answers the requests of the management API that help to find faults: log level, settings in force.
import { Effect } from "effect"
import type { AdminNode } from "../../admin/AdminNode.ts"
import type { AdminSupport } from "../../admin/AdminSupport.ts"
import type { HostProgram } from "../../manage/server/HostProgram.ts"
import { listSettings } from "../../config/listSettings.ts"
import type { Settings } from "../../config/Settings.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import type { Scheduler } from "../../otp/Scheduler.ts"
import { diagnostics } from "./diagnostics.ts"
import { logChange } from "./logChange.ts"

export interface SupportedBroker {
  readonly services: { readonly log: EventLog; readonly scheduler: Scheduler }
  /** The settings in force, including the changes of reloads. */
  readonly currentSettings: Settings
  readonly program: HostProgram
}

type Shown = Pick<AdminNode, "broker">

/** `node` answers the other requests, whose answers are part of the diagnostics. */
export const adminSupport = (broker: SupportedBroker, node: () => Shown): AdminSupport => {
  const { log, scheduler: { clock } } = broker.services
  const settings = () =>
    listSettings(broker.currentSettings, broker.program.loaded()).map((setting) =>
      setting.key === "log.level" && setting.value !== log.level
        ? { ...setting, value: log.level, origin: "changed while the node runs" }
        : setting
    )
  return {
    log: () => broker.program.logTail.all.map((line) => ({ node: broker.currentSettings.node.name, ...line })),
    logLevel: () => log.level,
    changeLogLevel: (level) =>
      Effect.gen(function* () {
        yield* logChange(log, "log level changed", { from: log.level, to: level })
        log.changeLevel(level)
        broker.program.changeLogLevel(level)
      }),
    settings,
    settingsFile: () => broker.program.loaded()[0]?.file,
    diagnostics: (withNames) => diagnostics({ ...node(), settings }, log.lastLines.all, clock.toSystemTime, withNames)
  }
}
