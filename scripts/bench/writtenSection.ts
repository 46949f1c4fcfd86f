// Writes measured figures into pages of docs/. Each section is between two marks that name its `make` target.
// Invariant: the text around the section does not change.
import * as fs from "node:fs"
import * as path from "node:path"

const end = "<!-- end -->"

/** Returns the offsets of the text between the marks of `target`. */
const boundsOf = (page: string, target: string): readonly [from: number, to: number] => {
  const begin = `<!-- written by make ${target} -->`
  const from = page.indexOf(begin)
  const to = page.indexOf(end, from)
  if (from < 0 || to < 0) throw new Error(`the page has no section between ${begin} and ${end}`)
  return [from + begin.length, to]
}

/** Returns the page with `text` between the marks of `target`. */
export const withSection = (page: string, target: string, text: string): string => {
  const [from, to] = boundsOf(page, target)
  return `${page.slice(0, from)}\n\n${text}\n\n${page.slice(to)}`
}

export const fileOf = (name: string): string => path.resolve(import.meta.dirname, "../../docs", name)

export const readSection = (name: string, target: string): string => {
  const page = fs.readFileSync(fileOf(name), "utf8")
  return page.slice(...boundsOf(page, target)).trim()
}

/** Replaces the section in a file in docs/. */
export const writeSection = (name: string, target: string, text: string): void => {
  const file = fileOf(name)
  fs.writeFileSync(file, withSection(fs.readFileSync(file, "utf8"), target, text))
}
