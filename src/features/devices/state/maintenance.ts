// A device is in maintenance while a silence names it. A silence without a subject leaves all states visible.
import { shownClient } from "../../../config/sessionIds.ts"
import { silenceKind, silenceOf } from "../../../manage/health/Silence.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { deviceMissing } from "../watches/alerts.ts"

/** Returns the start of the silence on the broker's clock. */
export const maintenanceSince = (node: Parts<"builtIn" | "scheduler">, clientId: string): number | undefined => {
  const silences = node.builtIn.records.of(silenceKind)
  if (silences.size === 0) return undefined
  const { clock, now } = node.scheduler
  const silence = silenceOf(silences, deviceMissing.name, shownClient(clientId), clock.toSystemTime(now))
  return silence && Math.min(now, silence.since - clock.behind)
}
