// Makes the HTML pages of the broker: a text builder that escapes every value, and the frame that all pages share.
// A value becomes text in the page, never HTML, unless it was made by `html`. A page runs only its own `script`.
import { createHash } from "node:crypto"

/** HTML that is safe to send. */
export class Html {
  readonly text: string
  constructor(text: string) {
    this.text = text
  }
}

type Value = string | number | Html | ReadonlyArray<Html>

const entities: ReadonlyMap<string, string> = new Map([
  ["&", "&amp;"],
  ["<", "&lt;"],
  [">", "&gt;"],
  [`"`, "&quot;"],
  ["'", "&#39;"]
])

const escaped = (text: string): string => text.replace(/[&<>"']/g, (character) => entities.get(character) ?? "")

const textOf = (value: Value): string => {
  if (value instanceof Html) return value.text
  return typeof value === "object" ? value.map(({ text }) => text).join("") : escaped(String(value))
}

/** Values in text and in quoted attributes are escaped. */
export const html = (parts: TemplateStringsArray, ...values: ReadonlyArray<Value>): Html =>
  new Html(parts.reduce((text, part, index) => text + textOf(values[index - 1] ?? "") + part))

const style = `
:root { color-scheme: light dark; --line: light-dark(#d8dce3, #3a404b); --soft: light-dark(#f4f6f9, #1d2129);
  --accent: light-dark(#0b5cad, #7db7f5) }
* { box-sizing: border-box }
body { margin: 0 auto; padding: 1rem; max-width: 60rem; font: 1rem/1.5 system-ui, sans-serif;
  background: light-dark(#fff, #14171c); color: light-dark(#1b1f26, #dfe3ea); overflow-wrap: anywhere }
a { color: var(--accent) }
h1 { font-size: 1.6rem } h2 { margin-top: 2.5rem; border-bottom: 1px solid var(--line) } h3 { margin: 2rem 0 0 }
code, pre { font: .9em/1.5 ui-monospace, monospace }
pre { padding: .7rem; background: var(--soft); border: 1px solid var(--line); border-radius: .4rem; overflow-x: auto;
  overflow-wrap: normal }
table { border-collapse: collapse; width: 100% }
th, td { padding: .3rem .7rem .3rem 0; border-bottom: 1px solid var(--line); text-align: left; vertical-align: top }
nav a { margin-right: 1rem } .quiet { opacity: .75 } .bad { color: light-dark(#b3261e, #ff8a80) }
button { font: inherit; padding: .3rem .9rem }
`

const sourceOf = (text: string): string => `'sha256-${createHash("sha256").update(text).digest("base64")}'`

/** A browser runs and loads nothing but the style above. */
const policy = `default-src 'none'; style-src ${sourceOf(style)}; base-uri 'none'; form-action 'self'`

export const htmlPage = (
  title: string,
  body: Html,
  { head, headers = {}, mayBeFramed = false, script, status = 200 }: {
    readonly status?: number
    readonly headers?: Readonly<Record<string, string>>
    readonly head?: Html
    readonly mayBeFramed?: boolean
    /** A constant, because it is not escaped. It runs after `head`. */
    readonly script?: string
  } = {}
): Response => {
  const scripts = script === undefined ? "" : new Html(`<script>${script}</script>`)
  const page = html`
    <!doctype html>
    <html lang="en">
      <head>
    <meta charset="utf-8">
    <meta name="viewport" content="width=device-width, initial-scale=1">
    <title>${title}</title>
    <style>${new Html(style)}</style>${head ?? ""}${scripts}
      </head>
      <body>
    ${body}
      </body>
    </html>
  `
  return new Response(page.text, {
    status,
    headers: {
      "content-type": "text/html; charset=utf-8",
      "content-security-policy": [
        policy,
        ...mayBeFramed ? [] : ["frame-ancestors 'none'"],
        ...script === undefined ? [] : [`script-src ${sourceOf(script)}`]
      ].join("; "),
      "x-content-type-options": "nosniff",
      // With "no-referrer", browsers would hide the origin of our own forms.
      "referrer-policy": "same-origin",
      "cache-control": "no-store",
      ...headers
    }
  })
}
