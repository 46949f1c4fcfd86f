// Fills in variables such as `$PWD` and `${PORT:-1883}` as Docker Compose does: from the shell, or else from .env.
// Plain code without I/O. Compose makes an unset variable empty. Here it stays in the text, where no setting accepts it,
// because the shell that starts the containers may have had a value.
import type { Environment } from "../../../../config/environment.ts"
import { type Assignment, unknownValue, type Variable } from "./variables.ts"

/** Returns the position of the "}" that closes the "{" at `start`, or -1. */
const closingBrace = (text: string, start: number): number => {
  for (let at = start, depth = 0; at < text.length; at++) {
    if (text[at] === "{") depth++
    else if (text[at] === "}" && --depth === 0) return at
  }
  return -1
}

export class ComposeVariables {
  /** The variables whose value may differ from the one that Compose had, each with a note. */
  readonly doubts = new Map<string, string>()
  readonly #shell: ReadonlyMap<string, string | undefined>
  readonly #dotEnv: ReadonlyMap<string, string> = new Map()

  constructor(shell: Environment, dotEnv: ReadonlyArray<Assignment>) {
    this.#shell = new Map(Object.entries(shell))
    this.#dotEnv = new Map(this.fillInFile(dotEnv).map(({ name, value }) => [name, value]))
  }

  /** A value of an env file may also use the earlier ones. */
  fillInFile(assignments: ReadonlyArray<Assignment>): ReadonlyArray<Variable> {
    const earlier = new Map<string, string>()
    return assignments.map((one) => {
      const value = one.isLiteral ? one.value : this.fillIn(one.value, earlier)
      earlier.set(one.name, value)
      return { ...one, value }
    })
  }

  fillIn(text: string, earlier?: ReadonlyMap<string, string>): string {
    let [done, rest] = ["", text]
    for (let found; (found = /\$(?:\$|\{|[a-z_]\w*)/i.exec(rest)) !== null;) {
      const { 0: start, index } = found
      const end = start === "${" ? closingBrace(rest, index + 1) + 1 : index + start.length
      if (end === 0) break
      const written = rest.slice(index, end)
      done += rest.slice(0, index) + (start === "$$" ? "$" : this.#valueOf(written, earlier))
      rest = rest.slice(end)
    }
    return done + rest
  }

  #valueOf(written: string, earlier: ReadonlyMap<string, string> | undefined): string {
    const [, name, colon, operator, other = ""] = /^\$\{?(\w+)(?:(:?)([-?+])(.*)\}|\}?)$/s.exec(written) ?? []
    if (name === undefined) return written
    const ofShell = this.#shell.get(name)
    if (ofShell !== undefined) {
      this.doubts.set(
        name,
        name === "PWD" ? "the import takes the folder of this file" : "its value is from this shell"
      )
    }
    const value = ofShell ?? this.#dotEnv.get(name) ?? earlier?.get(name)
    const isSet = value !== undefined && (colon !== ":" || value !== "")
    if (operator === "+") return isSet ? this.fillIn(other, earlier) : ""
    if (isSet) return value
    if (operator === "-") return this.fillIn(other, earlier)
    this.doubts.set(name, "it has no value; set it in the shell or in .env, and import again")
    return unknownValue(name)
  }
}
