// The client ids of the sessions on a stopped node, as sorted hashes. An id takes 4 bytes. Plain data.
// Invariant: the list has every id from which it was made. With 500,000 ids, it also has one in 8,600 other ids.
import { fnv1a, mixed } from "../../../router/textHash.ts"

const hashOf = (clientId: string): number => mixed(fnv1a(clientId))

export type SessionList = Uint32Array

export const sessionListOf = (clientIds: ReadonlyArray<string>): SessionList =>
  Uint32Array.from(clientIds, hashOf).sort()

export const isListed = (list: SessionList, clientId: string): boolean => {
  const hash = hashOf(clientId)
  let [low, high] = [0, list.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((list[middle] ?? 0) < hash) low = middle + 1
    else high = middle
  }
  return list[low] === hash
}
