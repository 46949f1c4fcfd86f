// Checks the new addresses of a change that came over the network. The node that takes the change calls it.
// A secret goes only to an address that was set with it, or before it. The same holds for the settings that decide
// which server the broker trusts at this address.
import { Array as Arrays } from "effect"
import { destinationOf, type DialLimits, refusalOf } from "../../base/platform/outbound/addressGuard.ts"
import { databaseErrors } from "../database/databasesIn.ts"
import { serversIn } from "../database/splitUrl.ts"
import type { Settings } from "../Settings.ts"
import { dialLimitsOf } from "./dialLimitsOf.ts"
import {
  decidesTrust,
  isAddress,
  type KeyError,
  secretsBehind,
  type TableEntry,
  tablesOf,
  textsOf
} from "./tablesOf.ts"

/** Returns undefined for a host name. Each connection checks it, when it is resolved. */
export const addressRefusal = (limits: DialLimits, address: string): string | undefined => {
  const destination = destinationOf(address)
  const all = destination === undefined ? serversIn(address) : [destination]
  return all.flatMap((one) => refusalOf(limits, one) ?? [])[0]?.message
}

/** `setKeys` are the keys for which the change has a value. A secret that was sent back as ******** is not among them. */
export const changeErrors = (before: Settings, after: Settings, setKeys: Iterable<string>): ReadonlyArray<KeyError> => {
  const given = new Set(setKeys)
  const former = new Map(tablesOf(before).flat().map(({ key, value }) => [key, value]))
  const limits = dialLimitsOf(after)
  const newAddresses = (entry: TableEntry): ReadonlyArray<string> =>
    isAddress(entry) && given.has(entry.key)
      ? textsOf(entry.value).filter((one) => !textsOf(former.get(entry.key)).includes(one))
      : []
  const hasNewTrust = (entry: TableEntry, table: ReadonlyArray<TableEntry>): boolean =>
    decidesTrust(entry, table) && former.has(entry.key) && former.get(entry.key) !== entry.value
  const inherited = (
    cause: TableEntry | undefined,
    table: ReadonlyArray<TableEntry>,
    reason: string
  ): ReadonlyArray<KeyError> =>
    cause === undefined ? [] : secretsBehind(cause, table).filter(({ key }) => !given.has(key)).map(({ key }) => ({
      key,
      message: `${cause.key} ${reason}, which does not get the old secret. Set it again, or remove it`
    }))
  // An invalid URL that is stored already does not stand in the way of other changes.
  const invalidBefore = new Set(databaseErrors(before).map(({ key }) => key))
  const invalid = databaseErrors(after).filter(({ key }) => given.has(key) || !invalidBefore.has(key))
  const unsafe = tablesOf(after).flatMap((table) => {
    const refused = table.flatMap((entry) =>
      newAddresses(entry).flatMap((one) => addressRefusal(limits, one) ?? [])
        .map((message) => ({ key: entry.key, message }))
    )
    const secrets = [
      ...inherited(table.find((entry) => newAddresses(entry).length > 0), table, "has a new address"),
      ...inherited(table.find((entry) => hasNewTrust(entry, table)), table, "can now lead to another server")
    ]
    return [...refused, ...Arrays.dedupeWith(secrets, (one, other) => one.key === other.key)]
  })
  return [...invalid, ...unsafe]
}
