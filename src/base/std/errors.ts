// Catches and reads errors of the runtime and of libraries, which may throw any value.

/** Returns an error of the class `expected` in place of the result. Other errors are thrown. */
export const catching = <A, E>(expected: new (...parts: never) => E, run: () => A): A | E => {
  try {
    return run()
  } catch (error) {
    if (error instanceof expected) return error
    throw error
  }
}

/** Only for a call whose errors all mean the same, as those of a parser do. It would also hide a defect. */
export const tryOr = <A, B>(run: () => A, fallback: B): A | B => {
  try {
    return run()
  } catch {
    return fallback
  }
}

export const errorMessage = (error: unknown): string => error instanceof Error ? error.message : String(error)

/** The code of the system or of TLS, such as ECONNREFUSED. "" if the error has none. */
export const errorCode = (error: unknown): string =>
  error instanceof Error && "code" in error && typeof error.code === "string" ? error.code : ""

/** Joins the messages of an error and its causes into one line. */
export const messageWithCauses = (error: unknown): string => {
  const texts: Array<string> = []
  for (let at = error; at instanceof Error && texts.length < 4; at = at.cause) {
    // An AggregateError may have no message of its own, but one error for each address.
    const said = at instanceof AggregateError && at.message === ""
      ? at.errors.map(messageWithCauses).join(", ")
      : at.message
    if (said !== "" && !texts.includes(said)) texts.push(said)
  }
  const text = texts.length === 0 ? "failed" : texts.join(": ")
  return text.replace(/\s+/g, " ").trim().slice(0, 300)
}

const fileReasons: ReadonlyMap<string, string> = new Map([
  ["ENOENT", "no such file"],
  ["EACCES", "permission denied"],
  ["EPERM", "permission denied"],
  ["EISDIR", "is a directory"]
])

/** Says why a file cannot be read. `detail` stands in for a missing code. */
export const unreadableReason = (code: string, detail: string): string =>
  fileReasons.get(code) ?? `cannot be read (${code || detail})`
