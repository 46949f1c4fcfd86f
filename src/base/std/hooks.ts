// The two ways in which a part learns of parts that are made after it. A part that exists earlier is an argument of its
// constructor instead. Keep these in readonly fields, so that no later part replaces an earlier one.
import { invariant } from "./invariant.ts"

/** An event with any number of listeners. They are called at once, in the order in which they were added. */
export class Signal<Args extends ReadonlyArray<unknown> = []> {
  private readonly listeners: Array<(...args: Args) => void> = []

  listen(listener: (...args: Args) => void): void {
    this.listeners.push(listener)
  }

  emit(...args: Args): void {
    for (const listener of this.listeners) listener(...args)
  }
}

/** The one part that serves this one, and cannot be made before it. A second one is a defect. */
export class SetOnce<A> {
  private given: A | undefined = undefined

  /** Undefined until it is set. Parts of the cluster are never set on a single node. */
  get value(): A | undefined {
    return this.given
  }

  set(value: A): void {
    invariant(this.given === undefined, "a part is set once")
    this.given = value
  }
}
