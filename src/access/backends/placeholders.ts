// The placeholders of the original emqttd in queries, commands and DNs, and their values for one client.
import { isUtf8 } from "node:buffer"
import { joinTemplate, type SplitTemplate, splitTemplate } from "../../std/template.ts"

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
