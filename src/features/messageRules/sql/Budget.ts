// Limits the work of one message rule for one message, because all other clients wait meanwhile. Pure. The allowed work
// is proportional to the size of the message.

/** A rule has reached a limit. It then has no result for this message, which is counted and logged. */
export class RuleLimit extends Error {}

/** A step is one character or byte that is read or made. An element of a list or a key of a map costs this many. */
export const partSteps = 16

/** The steps for each character that is read as JSON. */
export const jsonSteps = 8

export class Budget {
  private allowed: number
  spent = 0

  constructor(allowed: number) {
    this.allowed = allowed
  }

  get left(): number {
    return this.allowed - this.spent
  }

  allow(steps: number): void {
    this.allowed += steps
  }

  /** Call this before the work. Throws RuleLimit. */
  spend(steps: number): void {
    this.spent += steps
    if (this.spent > this.allowed) throw new RuleLimit("the rule needs too much work for a message of this size")
  }
}
