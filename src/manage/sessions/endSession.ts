// Ends the session of a device, user or tenant that is removed.
import { endInStore } from "../../broker/session/life/end.ts"
import type { Session } from "../../broker/session/Session.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"

export const dropWill = (session: Session): void => {
  if (session.lastWill === null) return
  session.inCluster?.willChanges()
  session.lastWill = null
  session.save()
}

export const endSession = (session: Session): void => {
  dropWill(session)
  endInStore(session, "administrator")
  session.terminate(ReasonCode.AdministrativeAction, "removed by the administrator")
}
