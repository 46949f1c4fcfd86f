// Chooses the member that is responsible for a key. Each member's name is hashed with the key, and the member with the
// highest hash is chosen. Plain function.
// Invariants: when a member joins or leaves, only its own keys move. All nodes that see the same members choose the
// same one.
import { fnv1a, mixed } from "../../std/hash.ts"

/** Computes one hash for each member. `members` must not be empty. */
export const rendezvous = (members: ReadonlyArray<string>, key: string): string => {
  const keyHash = fnv1a(key)
  let best = ""
  let highest = -1
  for (const member of members) {
    const score = mixed(fnv1a(member, keyHash))
    if (score > highest || (score === highest && member < best)) {
      highest = score
      best = member
    }
  }
  return best
}
