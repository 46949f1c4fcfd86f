// `[auth_client_id_file]`: a file with the client ids that may connect.
import { choice, filePath } from "../../settingCodecs.ts"
import { setting } from "../../table.ts"
import { authenticatorType } from "../authenticatorType.ts"

export const declaration = authenticatorType({
  explanation: `
    etc/clients.config of the Erlang emqttd: one client id a line, optionally with the address or network from which the
    client must connect: "sensor1", "sensor2 10.0.0.0/8". From another address it gets CONNACK 0x87 Not authorized (3.x:
    5). SIGHUP reads the file again.`,
  howToRevoke: "The broker cannot change its file of client ids. Delete the line there, and reload.",
  fields: {
    path: setting("path", "Client id file", filePath("a path"), "")`
      The path of the file; "" = none.`,
    unknown: setting("unknown", "Unknown client ids", choice(["ignore", "deny"]), "ignore")`
      What happens to a client id that is not in the file: "ignore" (the next authenticator is asked) or "deny".`
  }
})

export type AuthClientIdFileSettings = typeof declaration.defaults
