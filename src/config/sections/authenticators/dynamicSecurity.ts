// `[auth_dynamic_security]`: the users of Mosquitto's plugin of that name.
import { filePath } from "../../settingCodecs.ts"
import { setting } from "../../table.ts"
import { authenticatorType } from "../authenticatorType.ts"

export const declaration = authenticatorType({
  explanation: `
    The clients in dynamic-security.json of Mosquitto, with their password hashes. A disabled client gets CONNACK 0x87
    (3.x: 5), and so does one that is bound to another client id. The roles in the file apply if authorization.sources
    names it too. SIGHUP reads the file again; if it has an error, the old users stay.`,
  howToRevoke: "The broker cannot change the file of dynamic security. Delete the client there, and reload.",
  rightsFrom: "names",
  fields: {
    path: setting("path", "Dynamic security file", filePath("a path"), "")`
      The path of the file; "" = none.`
  }
})
