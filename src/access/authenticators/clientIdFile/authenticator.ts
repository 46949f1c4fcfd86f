// The authenticator "client_id_file" allows the client ids that a file lists, as the original emqttd did. Each client
// id may connect only from its own addresses. It allows no other client id and no other address. It checks no user
// name, so the client's user name does not count.
import { Effect } from "effect"
import { getOrInsert } from "../../../base/std/collections.ts"
import type { AuthClientIdFileSettings } from "../../../config/sections/authenticators/clientIdFile.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { allow, type Authenticator, deny, unknownClientId } from "../../authentication/Authenticator.ts"
import type { AuthenticatorFactory } from "../../authentication/AuthenticatorFactory.ts"
import { AddressRange } from "../../rules/AddressRange.ts"
import { type FileError, type LineParser } from "../passwordFileParser.ts"
import { readLineFile } from "../readLineFile.ts"

interface ParsedClientIds {
  /** An empty list means any address. */
  readonly clients: ReadonlyMap<string, ReadonlyArray<AddressRange>>
  readonly errors: ReadonlyArray<FileError>
}

/**
 * Parses the original emqttd's clients.config. Each line has a client id that may connect, and optionally its address
 * or network: `sensor1`, `sensor2 10.0.0.0/8`. A client id with addresses is let in from these addresses only.
 */
export const clientIdsParser = (): LineParser<ParsedClientIds> => {
  const clients = new Map<string, Array<AddressRange>>()
  const errors: Array<FileError> = []
  const open = new Set<string>()
  const take = (content: string, line: number): void => {
    const [clientId = "", address, ...more] = content.trim().split(/\s+/)
    if (clientId === "" || clientId.startsWith("#") || clientId.startsWith("%")) return
    const range = address === undefined ? undefined : AddressRange.parse(address)
    if (more.length > 0) return void errors.push({ line, message: "expected a client id and at most one address" })
    if (address !== undefined && range === undefined) {
      return void errors.push({ line, message: `${address}: expected an IP address, or a network such as 10.0.0.0/8` })
    }
    // One line without an address allows any address.
    if (range === undefined) open.add(clientId)
    const ranges = getOrInsert(clients, clientId, () => [])
    if (range !== undefined) ranges.push(range)
    if (open.has(clientId)) ranges.length = 0
  }
  return { take, parsed: { clients, errors } }
}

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
      if (result === undefined) return unknown === "deny" ? notThere : unknownClientId
      return result ? allow : elsewhere
    },
    stillAllows: ({ address, clientId }) => lets(clientId, address) === true
  }
}

export const makeAuthenticator: AuthenticatorFactory = Effect.fnUntraced(function* (settings) {
  const { path, unknown } = settings.auth_client_id_file
  const { clients } = yield* readLineFile("auth_client_id_file.path", path, clientIdsParser())
  return clientIdFileAuthenticator(`client_id_file ${path}`, clients, unknown)
})
