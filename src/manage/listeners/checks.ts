// Finds the limits at which the listeners refuse new clients.
import { clientsLockedOut } from "../../access/alerts.ts"
import { counted } from "../../base/std/text.ts"
import { addressLimit, limitReached } from "../../broker/listener/alerts.ts"
import { isLimitOfAddress } from "../../broker/listener/Overload.ts"
import type { AlertCheck } from "../health/AlertCheck.ts"
import type { Parts } from "../server/NodeParts.ts"

export const checks: ReadonlyArray<AlertCheck<Parts<"overload" | "services">>> = [{
  kinds: [limitReached, addressLimit],
  *find({ overload, services }) {
    const isLockout = services.log.alerts.active.some(({ kind }) => kind === clientsLockedOut)
    for (const { refused, setting, since } of overload.reachedLimits) {
      const message = `The broker has refused ${counted(refused, "client")} because of this limit.`
      // The queue of password checks is fair, so a stranger who fills it need not harm others.
      const isHarmless = isLimitOfAddress(setting) || (setting === "authentication.hashes_at_a_time" && !isLockout)
      const kind = isHarmless ? addressLimit : limitReached
      yield { kind, subject: setting, message, since, count: refused }
    }
  }
}]
