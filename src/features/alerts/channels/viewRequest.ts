// The one request between the notifiers of a cluster. Each node serves it, also one without channels.
import { requestKind } from "../../../cluster/requests/RequestKind.ts"
import type { LogState } from "./NotificationLog.ts"
import type { Sighting } from "./OwnAlerts.ts"
import type { Readiness } from "./Sender.ts"

export interface NodeView {
  /** The clock of the node. The times of the logs refer to it. */
  readonly now: number
  /** Changes when the other nodes need the view. */
  readonly digest: string
  /** False soon after a start, when an alert from before may still return. */
  readonly isSettled: boolean
  readonly sightings: ReadonlyArray<Sighting>
  readonly channels: ReadonlyArray<{ readonly name: string; readonly readiness: Readiness; readonly log: LogState }>
}

export const viewRequest = requestKind<NodeView, NodeView>("notifier view", { limitMillis: 2_000, maxForPeer: 4 })
