// Parses the queries or commands that a table of settings holds for a database. Every error is one line that names its
// setting.
import { Effect } from "effect"
import { InputError } from "../../std/InputError.ts"
import type { Placeholder } from "./placeholders.ts"

/** Returns the parsed templates, or their errors. "" means that there is no template. */
export const parseTemplates = <T extends { readonly uses: ReadonlySet<Placeholder> }, Key extends string>(
  table: string,
  texts: { readonly [K in Key]: string },
  parse: (text: string) => T | InputError
): Effect.Effect<Partial<Record<Key, T>>, ReadonlyArray<string>> => {
  const templates: Partial<Record<Key, T>> = {}
  const errors: Array<string> = []
  for (const key of Object.keys(texts) as Array<Key>) {
    const text = texts[key]
    const parsed = text === "" ? undefined : parse(text)
    // Access rules are fetched after the CONNECT, when these values are no longer known.
    const unknown = parsed === undefined || parsed instanceof InputError || !key.startsWith("acl_")
      ? undefined
      : ["%P" as const, "%d" as const].find((placeholder) => parsed.uses.has(placeholder))
    if (parsed instanceof InputError) errors.push(`${table}.${key}: ${parsed.reason}`)
    else if (unknown !== undefined) errors.push(`${table}.${key}: ${unknown} is not known when rules are fetched`)
    else if (parsed !== undefined) templates[key] = parsed
  }
  return errors.length > 0 ? Effect.fail(errors) : Effect.succeed(templates)
}
