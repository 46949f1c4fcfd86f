// The placeholders of the original emqttd in queries, commands and DNs, and their values for one client.
import { Effect } from "effect"
import { isUtf8 } from "node:buffer"
import { InputError } from "../../base/std/InputError.ts"
import { joinTemplate, type SplitTemplate, splitTemplate } from "../../base/std/template.ts"

const fields = {
  "%u": "userName",
  "%c": "clientId",
  "%a": "address",
  "%P": "password",
  "%C": "certificateName",
  "%d": "certificateSubject"
} as const

export type Placeholder = keyof typeof fields

export type Template = SplitTemplate<Placeholder>

/** The values of the placeholders for one client. If a value is undefined, a template that needs it finds nothing. */
export interface Names {
  readonly clientId: string
  readonly userName: string | undefined
  readonly address: string | undefined
  readonly certificateName: string | undefined
  readonly certificateSubject: string | undefined
  /** Also undefined if the password's bytes are not text. */
  readonly password: string | undefined
}

/** "%%" gives one "%". A "%" before any other letter stays as it is. */
export const cutTemplate = (template: string): Template => splitTemplate(template, /(%[%ucaPCd])/) as Template

export const placeholdersIn = (templates: ReadonlyArray<Template>): ReadonlySet<Placeholder> =>
  new Set(templates.flatMap(({ placeholders }) => placeholders))

export const valueOf = (placeholder: Placeholder, names: Names): string | undefined => {
  const value = names[fields[placeholder]]
  return placeholder === "%a" && value !== undefined ? unmapped(value) : value
}

/** Returns undefined if a value is missing or contains a NUL. */
export const fill = (template: Template, names: Names, escape = (value: string) => value): string | undefined => {
  const values = template.placeholders.map((placeholder) => valueOf(placeholder, names))
  return values.every(isUsable) ? joinTemplate(template, values.map(escape)) : undefined
}

const isUsable = (value: string | undefined): value is string => value !== undefined && !value.includes("\0")

/** Returns an IPv4 address in its usual form, even if a socket for both families reports it mapped into IPv6. */
const unmapped = (address: string): string => /^::ffff:(\d+\.\d+\.\d+\.\d+)$/i.exec(address)?.[1] ?? address

/** Returns undefined if the bytes are not text. Such a password cannot equal one that is stored as text. */
export const passwordText = (password: Uint8Array | undefined): string | undefined =>
  password !== undefined && isUtf8(password) ? Buffer.from(password).toString("utf8") : undefined

/** Parses the queries or commands in a table of settings. "" stands for none. Each error names its setting. */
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
