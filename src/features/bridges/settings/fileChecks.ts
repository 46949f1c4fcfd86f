// Warns of the files that bridges name, and of Response Topics that would miss their prefix.
import { Effect } from "effect"
import type { FileChecks } from "../../../config/SettingsDeclaration.ts"
import { responseTopicAdvice } from "../../../config/settingsWarnings.ts"
import { checkBridges } from "../remoteAccess.ts"
import type { BridgeSettings } from "./bridges.ts"

export const warnings: Required<FileChecks>["warnings"] = ({ bridges }) => checkBridges(bridges)

/** Whoever has written the setting has decided. */
export const advice: Required<FileChecks>["advice"] = ({ bridges }, originOf) =>
  Effect.succeed(
    bridges.filter(changesPrefix).map(({ name }) => ["bridges", name, "map_response_topic"])
      .filter((key) => originOf(key) === undefined).map(responseTopicAdvice)
  )

const changesPrefix = ({ protocol, topics }: BridgeSettings): boolean =>
  protocol !== "3.1.1" &&
  topics.some(({ direction, localPrefix, remotePrefix }) => direction !== "out" && localPrefix !== remotePrefix)
