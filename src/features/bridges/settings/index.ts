// Declares the settings of bridges.
import { bridgeZone, isBridgeZone } from "../../../config/sessionIds.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { SettingsDeclaration } from "../../../config/SettingsDeclaration.ts"
import { bridgeErrors } from "./bridgeErrors.ts"
import { withBridgePresets } from "./bridgePresets.ts"
import { bridgeDefaults, bridges } from "./bridges.ts"
import { bridgeWarnings } from "./bridgeWarnings.ts"

export type { BridgeSettings, BridgeTopic } from "./bridges.ts"

declare module "../../../config/Settings.ts" {
  interface Settings {
    readonly bridges: typeof bridges.defaults
  }
}

/**
 * The number of messages in flight to a remote broker. It is high because a remote broker is often far away, and only
 * this many messages can go in one round trip. The remote broker's own Receive Maximum applies too.
 */
const bridgeInflight = 1_000

/**
 * The settings for the sessions of a bridge, with the queue limits of this bridge. No message may cause a disconnect.
 */
const ofZone: SettingsDeclaration["ofZone"] = (settings, zone, queueMessages = bridgeDefaults.queueMessages) => {
  if (!isBridgeZone(zone)) return undefined
  const found = settings.bridges.find(({ name }) => bridgeZone(name) === zone)
  // A bridge that is not in the settings any more keeps its messages for a while.
  const bridge = found ?? { ...bridgeDefaults, queueMessages }
  const { queueBytes: maxBytes, queueMessages: capacity, whenFull } = bridge
  return {
    ...settings,
    session: { ...settings.session, maxInflight: Math.max(bridgeInflight, settings.session.maxInflight) },
    queue: { ...settings.queue, capacity, maxBytes, whenFull },
    authentication: { ...settings.authentication, takeover: "anyone" },
    authorization: { ...settings.authorization, denyAction: "ignore" }
  }
}

const hasBridges = ({ bridges }: Settings): boolean => bridges.length > 0

export const settings: SettingsDeclaration = {
  tables: () => ({ bridges: { ...bridges, category: "Data flow", place: ["streams", 50] } }),
  common: {
    bridge: [
      ["bridges.cloud.addresses", ["mqtts://broker.example.com"]],
      ["bridges.cloud.topics", [{ filter: "sensors/#", direction: "out" }]],
      "bridges.cloud.username",
      "bridges.cloud.password",
      "bridges.cloud.client_id",
      "bridges.cloud.ca"
    ]
  },
  withPresets: withBridgePresets,
  errors: bridgeErrors,
  warnings: bridgeWarnings,
  ofZone,
  fileChecks: { isNeeded: hasBridges, load: () => import("./fileChecks.ts") }
}
