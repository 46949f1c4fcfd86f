// Checks a condition that must always hold, whatever clients and other nodes send. On the packet path the condition may
// be one comparison. If it is broken, the broker has a defect: the actor's life ends, the log names the condition, and
// the supervisor decides what follows.

export class BrokenInvariant extends Error {}

/** `what` names the condition. Use a constant text, so that nothing is computed while the condition holds. */
export const invariant: (holds: boolean, what: string) => asserts holds = (holds, what) => {
  if (!holds) throw new BrokenInvariant(`broken invariant: ${what}`)
}
