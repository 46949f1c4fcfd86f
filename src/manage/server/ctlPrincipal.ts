// The principal of every request on the socket of `emqttd ctl`.
import { nobodyKnown } from "../../access/rules/Rule.ts"
import type { Principal } from "../Principal.ts"

/** Only root and the broker's user can open the socket. */
export const ctlPrincipal: Principal = {
  name: "ctl",
  role: "administrator",
  subject: { ...nobodyKnown("emqttd-ctl"), superuser: true },
  mountpoint: ""
}
