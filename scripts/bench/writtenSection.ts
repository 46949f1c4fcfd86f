// Writes measured figures into pages of docs/. Each section is between two marks that name its `make` target.
// Invariant: the text around the section does not change.
import * as fs from "node:fs"
import * as path from "node:path"

const end = "<!-- end -->"

/** Returns the page with `text` between the marks of `target`. */
export const withSection = (page: string, target: string, text: string): string => {
  const begin = `<!-- written by make ${target} -->`
  const from = page.indexOf(begin)
  const to = page.indexOf(end, from)
  if (from < 0 || to < 0) throw new Error(`the page has no section between ${begin} and ${end}`)
  return `${page.slice(0, from)}${begin}\n\n${text}\n\n${page.slice(to)}`
}

/** Replaces the section in a file in docs/. */
export const writeSection = (name: string, target: string, text: string): void => {
  const file = path.resolve(import.meta.dirname, "../../docs", name)
  fs.writeFileSync(file, withSection(fs.readFileSync(file, "utf8"), target, text))
}
