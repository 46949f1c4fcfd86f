// All checks that the monitor runs.
import { checks as ofBridges } from "../../features/bridges/checks.ts"
import { checks as ofCertificates } from "../../features/certificates/checks.ts"
import { checks as ofClients } from "../clients/checks.ts"
import { checks as ofCluster } from "../cluster/checks.ts"
import { checks as ofSettings } from "../config/checks.ts"
import { checks as ofKafkaSources } from "../../features/kafka/checks.ts"
import { checks as ofListeners } from "../listeners/checks.ts"
import { checks as ofMessageRules } from "../../features/messageRules/checks.ts"
import { checks as ofNode } from "../node/checks.ts"
import { checks as ofPlugins } from "../../features/plugins/checks.ts"
import { checks as ofSessions } from "../sessions/checks.ts"
import { checks as ofStore } from "../store/checks.ts"
import { checks as ofWatches } from "../../features/devices/watches/checks.ts"
import type { AlertCheck } from "./AlertCheck.ts"

export const alertChecks: ReadonlyArray<AlertCheck> = [
  ...ofStore,
  ...ofNode,
  ...ofClients, // The next checks read its result.
  ...ofListeners,
  ...ofCluster,
  ...ofSettings,
  ...ofBridges,
  ...ofKafkaSources,
  ...ofMessageRules,
  ...ofPlugins,
  ...ofCertificates,
  ...ofWatches,
  ...ofSessions
]
