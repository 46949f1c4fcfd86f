// These hashes of texts are the same on every node and in every version. They are used to choose a group member, a
// bucket or a node, and for digests. Plain functions.

export const fnvBasis = 0x811c9dc5

/** FNV-1a over UTF-16 units. The result may be negative. */
export const fnv1a = (text: string, seed = fnvBasis): number => {
  let h = seed
  for (let index = 0; index < text.length; index++) h = Math.imul(h ^ text.charCodeAt(index), 0x01000193)
  return h
}

/** The finalizer of MurmurHash3: every bit of the result depends on every bit of `h`. Never negative. */
export const mixed = (h: number): number => {
  let x = Math.imul(h ^ (h >>> 16), 0x85ebca6b)
  x = Math.imul(x ^ (x >>> 13), 0xc2b2ae35)
  return (x ^ (x >>> 16)) >>> 0
}

/**
 * Rendezvous hashing: chooses the member whose name has the highest hash with the key. When a member joins or leaves,
 * only its own keys move. All nodes that see the same members choose the same one. `members` must not be empty.
 */
export const rendezvous = (members: ReadonlyArray<string>, key: string): string => rendezvousAmong(members)(key)

/** For many keys. The names of workers differ only at their ends, so their common prefix is hashed once for a key. */
export const rendezvousAmong = (members: ReadonlyArray<string>): (key: string) => string => {
  let prefix = members[0] ?? ""
  for (const member of members) while (!member.startsWith(prefix)) prefix = prefix.slice(0, -1)
  const ends = members.map((member) => member.slice(prefix.length))
  return (key) => {
    const seed = fnv1a(prefix, fnv1a(key))
    let best = ""
    let highest = -1
    for (let at = 0; at < ends.length; at++) {
      const score = mixed(fnv1a(ends[at] ?? "", seed))
      const member = members[at] ?? ""
      if (score > highest || (score === highest && member < best)) {
        highest = score
        best = member
      }
    }
    return best
  }
}
