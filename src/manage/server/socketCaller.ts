// The caller of every request on the socket of `emqttd ctl`.
import { nobodyKnown } from "../../access/rules/Rule.ts"
import type { CallerFacts } from "../Caller.ts"

/** Only root and the broker's user can open the socket. */
export const socketCaller: CallerFacts = {
  name: "ctl",
  role: "administrator",
  subject: { ...nobodyKnown("emqttd-ctl"), superuser: true },
  mountpoint: ""
}
