// Disconnects the clients that a new ban covers. Clients that it does not cover notice nothing.
import type { Ban } from "../../access/bans/Ban.ts"
import { BanList } from "../../access/bans/BanList.ts"
import type { Listeners } from "../../listener/Listeners.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"

export const disconnectBanned = (listeners: Pick<Listeners, "open">, ban: Ban): void => {
  const alone = new BanList()
  alone.put(ban)
  for (const { connections } of listeners.open) {
    for (const connection of connections) {
      if (alone.find(connection.subject, -Infinity) === undefined) continue
      connection.post({ _tag: "Close", reasonCode: ReasonCode.AdministrativeAction, reason: "banned" })
    }
  }
}
