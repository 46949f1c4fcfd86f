// Answers the management API from the parts of the broker. It changes a part only by messages, as all other parts do.
import { Effect } from "effect"
import type { AdminNode } from "../../admin/AdminNode.ts"
import type { LoginLink } from "../../manage/dashboard/api.ts"
import type { Refused } from "../../manage/faults.ts"
import { inSlices, type Work } from "../../otp/inSlices.ts"
import type { ManagedNode } from "../../manage/server/ManagedNode.ts"
import { recordersOf } from "../../manage/server/recorders.ts"

/** The part of the broker that an administrator sees. */
export interface AdministeredBroker extends ManagedNode {
  readonly loginLink: Effect.Effect<LoginLink, Refused>
}

export const adminNode = (broker: AdministeredBroker): AdminNode => {
  const { scheduler, settings } = broker.services
  const slices = <A>(work: () => Work<A>) => inSlices(scheduler, work)
  recordersOf(broker)

  const node: AdminNode = {
    broker,
    inSlices: slices,
    showsPayloads: (role) =>
      role === "administrator" || (role === "viewer" && broker.currentSettings.http.viewerPayloads),
    name: settings.node.name
  }
  return node
}
