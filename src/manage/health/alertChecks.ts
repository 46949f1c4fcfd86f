// The checks of the core.
import { checks as ofClients } from "../clients/checks.ts"
import { makeChecks as ofCluster } from "../cluster/checks.ts"
import { replicaChecks } from "../cluster/replicaChecks.ts"
import { checks as ofSettings } from "../config/checks.ts"
import { checks as ofListeners } from "../listeners/checks.ts"
import { checks as ofNode } from "../node/checks.ts"
import type { NodeParts } from "../server/NodeParts.ts"
import { checks as ofSessions } from "../sessions/checks.ts"
import { checks as ofStore } from "../store/checks.ts"
import type { AlertCheck } from "./AlertCheck.ts"

export const alertChecks = (): ReadonlyArray<AlertCheck<NodeParts>> => [
  ...ofStore,
  ...ofNode,
  ...ofClients, // The next checks read its result.
  ...ofListeners,
  ...ofCluster(),
  ...replicaChecks,
  ...ofSettings,
  ...ofSessions
]
