// The authenticator "client_id_file" allows the client ids that a file lists, as the original emqttd did. Each client
// id may connect only from its own addresses. It allows no other client id and no other address. It checks no user
// name, so the client's user name does not count.
import { Effect } from "effect"
import type { AuthClientIdFileSettings } from "../../../config/Settings.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { allow, type Authenticator, deny, ignore } from "../Authenticator.ts"
import { clientIdsParser, type ParsedClientIds } from "./clientIdsParser.ts"
import { readLineFile } from "./readLineFile.ts"

export const clientIdFileAuthenticator = (
  name: string,
  clients: ParsedClientIds["clients"],
  unknown: AuthClientIdFileSettings["unknown"]
): Authenticator => {
  const elsewhere = deny(ReasonCode.NotAuthorized, "this client id may not come from this address")
  const notThere = deny(ReasonCode.NotAuthorized, "the client id is not in the file")
  /** Undefined means that the client id is not in the file. */
  const lets = (clientId: string, address: string): boolean | undefined => {
    const ranges = clients.get(clientId)
    return ranges === undefined ? undefined : ranges.length === 0 || ranges.some((range) => range.contains(address))
  }
  return {
    name,
    cacheable: false,
    check: ({ address, clientId }) => {
      const result = lets(clientId, address)
      if (result === undefined) return unknown === "deny" ? notThere : ignore
      return result ? allow : elsewhere
    },
    stillAllows: ({ address, clientId }) => lets(clientId, address) === true
  }
}

export const makeClientIdFileAuthenticator = Effect.fnUntraced(function* ({ path, unknown }: AuthClientIdFileSettings) {
  const { clients } = yield* readLineFile("auth_client_id_file.path", path, clientIdsParser())
  return clientIdFileAuthenticator(`client_id_file ${path}`, clients, unknown)
})
