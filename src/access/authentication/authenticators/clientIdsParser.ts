// Parses the original emqttd's clients.config. Each line has a client id that may connect, and optionally its address
// or network: `sensor1`, `sensor2 10.0.0.0/8`. A client id with addresses is let in from these addresses only.
import { getOrInsert } from "../../../std/collections.ts"
import { AddressRange } from "../../rules/AddressRange.ts"
import { type FileError, type LineParser } from "./passwordFileParser.ts"

export interface ParsedClientIds {
  /** An empty list means any address. */
  readonly clients: ReadonlyMap<string, ReadonlyArray<AddressRange>>
  readonly errors: ReadonlyArray<FileError>
}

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
