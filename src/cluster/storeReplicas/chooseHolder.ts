// Decides which member should hold a replica. The machines form a ring in the order of their names, and each gives its
// replicas to the next one. So each holds as much as it gives, and a join or a leave moves few of them.
import { compareText } from "../../base/std/SortedMap.ts"

export interface Candidate {
  readonly name: string
  /** The same for all workers of a node. */
  readonly machine: string
  /** True for another node with the address of the owner. It may well share its disk. */
  readonly isOnSameHost: boolean
}

/** `worker` counts from 0. Returns undefined if no candidate is on another machine. */
export const chooseHolder = (
  owner: { readonly machine: string; readonly worker: number },
  candidates: ReadonlyArray<Candidate>
): string | undefined => {
  const others = candidates.filter(({ machine }) => machine !== owner.machine)
  const apart = others.filter(({ isOnSameHost }) => !isOnSameHost)
  const ring = (apart.length > 0 ? apart : others)
    .toSorted((one, other) => compareText(one.machine, other.machine) || compareText(one.name, other.name))
  const next = ring.find(({ machine }) => compareText(machine, owner.machine) > 0) ?? ring[0]
  const workers = ring.filter(({ machine }) => machine === next?.machine)
  return workers[owner.worker % workers.length]?.name
}
