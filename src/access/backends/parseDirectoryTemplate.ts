// DNs and filters of LDAP with placeholders (`uid=%u,ou=people,dc=example,dc=org`, `(&(uid=%u)(objectClass=person))`).
// A value stays the value of one attribute, whatever it contains (RFC 4514, RFC 4515). All characters but letters,
// digits, ".", "_", "-", "@" and non-ASCII ones are written as codes.
import { fill, type Names, type Template, valueOf } from "./placeholders.ts"

/** Escapes a value for DNs and filters. Both use the same form. */
export const directoryValue = (value: string): string =>
  value.replace(/[^A-Za-z0-9._@\u0080-\u{10ffff}-]/gu, (c) => `\\${c.charCodeAt(0).toString(16).padStart(2, "0")}`)

/** Returns undefined if a value is missing or empty, because then it names nobody. */
export const directoryText = (template: Template, names: Names): string | undefined => {
  const missing = template.placeholders.some((placeholder) => valueOf(placeholder, names) === "")
  return missing ? undefined : fill(template, names, directoryValue)
}
