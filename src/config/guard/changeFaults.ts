// Checks the new addresses of a change that came over the network. The node that takes the change calls it. Pure.
// Invariant: a secret goes only to an address that was set with it, or before it.
import { destinationOf } from "../../platform/destinationOf.ts"
import { refusalOf } from "../../platform/limitedTo.ts"
import type { DialLimits } from "../sections/outbound.ts"
import type { Settings } from "../Settings.ts"
import { dialLimitsOf } from "./dialLimitsOf.ts"
import { hasSecret, isAddress, type KeyFault, tablesOf, textsOf } from "./tablesOf.ts"

/** Returns undefined for a host name. Each connection checks it, when it is resolved. */
export const addressRefusal = (limits: DialLimits, address: string): string | undefined => {
  const destination = destinationOf(address)
  return destination === undefined ? undefined : refusalOf(limits, destination)?.message
}

/** `setKeys` are the keys for which the change has a value. A secret that was sent back as ******** is not among them. */
export const changeFaults = (before: Settings, after: Settings, setKeys: Iterable<string>): ReadonlyArray<KeyFault> => {
  const given = new Set(setKeys)
  const former = new Map(tablesOf(before).flat().filter(isAddress).map(({ key, value }) => [key, textsOf(value)]))
  const limits = dialLimitsOf(after)
  return tablesOf(after).flatMap((table) => {
    const changed = table.filter((entry) => isAddress(entry) && given.has(entry.key))
      .map(({ key, value }) => ({ key, added: textsOf(value).filter((one) => !former.get(key)?.includes(one)) }))
      .filter(({ added }) => added.length > 0)
    const [first] = changed
    if (first === undefined) return []
    const message = `${first.key} has a new address, which does not get the old secret. Set it again, or remove it`
    return [
      ...changed.flatMap(({ added, key }) =>
        added.flatMap((address) => addressRefusal(limits, address) ?? []).map((refusal) => ({ key, message: refusal }))
      ),
      ...table.filter((entry) => !given.has(entry.key) && hasSecret(entry))
        .map(({ key }) => ({ key, message }))
    ]
  })
}
