// Checks a condition that must always hold. Not for the packet path. If the condition is broken, the broker has a
// defect: the actor's life ends, the log names the condition, and the supervisor decides what follows.

/** `what` names the condition. */
export const invariant: (holds: boolean, what: string) => asserts holds = (holds, what) => {
  if (!holds) throw new Error(`broken invariant: ${what}`)
}
