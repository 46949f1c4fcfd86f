// The typed error of plain code that parses or validates input. A function returns it in place of its result.

export class InputError {
  readonly _tag = "InputError"
  /** For the user. The caller adds where the input came from. */
  readonly reason: string

  constructor(reason: string) {
    this.reason = reason
  }
}
