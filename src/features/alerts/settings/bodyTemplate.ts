// The setting `body` of a webhook: JSON with placeholders such as ${title} or ${text:1024}. Pure.
// Invariant: a template is valid JSON, so each placeholder stands in a string, and its escaped value cannot leave it.
import { JsonError, readJson } from "../../../base/platform/json/readJson.ts"

const names = ["title", "text", "severity", "id", "node", "token", "password"] as const
type Name = (typeof names)[number]

const placeholder = /\$\{([^{}"]*)\}/g
const known = new RegExp(`^(?:${names.join("|")}|(?:title|text):[1-9]\\d{1,4})$`)

export const bodyHas = (body: string, name: "password" | "token"): boolean => body.includes(`\${${name}}`)

export const bodyError = (body: string): string | undefined => {
  if (readJson(body) instanceof JsonError) {
    return `expected JSON with each placeholder inside a string, as in {"message": "\${text}"}`
  }
  const unknown = [...body.matchAll(placeholder)].find(([, inner = ""]) => !known.test(inner))
  return unknown &&
    `${unknown[0]} is no placeholder. Use ${names.join(", ")}, or a limit of 10 to 99999 bytes as in \${text:1024}`
}

/** Each function gets the limit of its placeholder. The body must have passed `bodyError`. */
export const fillBody = (body: string, values: { readonly [One in Name]: (maxBytes?: number) => string }): string =>
  body.replace(placeholder, (_, inner: string) => {
    const [name, limit] = inner.split(":")
    const value = values[name as Name](limit === undefined ? undefined : Number(limit))
    return JSON.stringify(value.toWellFormed()).slice(1, -1)
  })
