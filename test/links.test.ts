// The checks of the manual's Markdown: links and anchors, the paths that the code names, and the list of pages.
// test/manage/web/manual.long.test.ts checks the built site.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { docs, filesIn, readParts, root, slugOf } from "../scripts/site/pages.ts"

const read = (file: string): string => fs.readFileSync(path.join(root, file), "utf8")
const inManual = filesIn(docs).filter((name) => name.endsWith(".md"))
const pages = ["README.md", "CHANGELOG.md", "SECURITY.md", ...inManual.map((name) => `docs/${name}`)]

const withoutCode = (markdown: string): string => markdown.replaceAll(/^ *(`{3,})[^]*?^ *\1/gm, "")

/** GitHub numbers headings that repeat. */
const anchorsOf = (file: string): ReadonlyArray<string> =>
  [...withoutCode(read(file)).matchAll(/^#+ +(.+)$/gm)]
    .map(([, heading = ""]) => slugOf(heading.replaceAll(/\]\([^)]*\)/g, "")))
    .map((slug, at, all) => {
      const before = all.slice(0, at).filter((other) => other === slug).length
      return before === 0 ? slug : `${slug}-${before}`
    })

/** Returns why a link to this path of the repository is wrong, or undefined. */
const errorOf = (file: string, anchor: string | undefined): string | undefined => {
  if (!fs.existsSync(path.join(root, file))) return "no such file"
  if (!file.endsWith(".md")) return undefined
  return anchor === undefined || anchorsOf(file).includes(anchor) ? undefined : "no such heading"
}

const assertNone = (errors: ReadonlyArray<string>) => assert(errors.length === 0, `\n${errors.join("\n")}\n`)

it("links between pages lead somewhere", () => {
  assertNone(pages.flatMap((page) => {
    const text = withoutCode(read(page)).replaceAll(/`[^`\n]*`/g, "")
    const links = text.matchAll(/(?<=\]\()[^)\s]+|(?<=^\[[^\]\n]+\]: +)\S+|(?<= (?:src|srcset|href)=")[^"]+/gm)
    return [...links].flatMap(([link]) => {
      if (/^[a-z]+:/.test(link)) return []
      const [name = "", anchor] = link.split("#")
      const error = errorOf(name === "" ? page : path.posix.join(page, "..", name), anchor)
      return error === undefined ? [] : [`${page}: ${link}: ${error}`]
    })
  }))
})

// This includes the links of the dashboard.
it("the code names only pages and headings that exist", () => {
  const files = ["src", "etc", "packaging", "scripts"]
    .flatMap((folder) => filesIn(path.join(root, folder)).map((name) => `${folder}/${name}`))
  assertNone(
    [...files, "Makefile", ".oxlintrc.json"].flatMap((file) =>
      [...read(file).matchAll(/\b(docs\/[\w./-]+\.md)(?:#([\w-]+))?/g)].flatMap(([mention, page = "", anchor]) => {
        const error = errorOf(page, anchor)
        return error === undefined ? [] : [`${file}: ${mention}: ${error}`]
      })
    )
  )
})

it("docs/README.md lists every page", () => {
  const listed = readParts().flatMap(({ groups }) => groups.flatMap(({ pages }) => pages.map(({ file }) => file)))
  assertNone(
    inManual.filter((page) => page !== "README.md" && !page.startsWith("internals/adr/") && !listed.includes(page))
  )
})

/** `src/mqtt/Packet.ts`, or `mqtt/Packet` for short. */
const isThere = (name: string): boolean =>
  [name, `src/${name}`, `src/${name}.ts`].some((file) => fs.existsSync(path.join(root, file)))

it("the pages for contributors name files that exist", () => {
  const folders = ["src", "test", "scripts", "etc", "packaging", "docs", ...fs.readdirSync(path.join(root, "src"))]
  assertNone(
    pages.filter((page) => /^docs\/internals\/[^/]+$/.test(page)).flatMap((page) =>
      [...withoutCode(read(page)).matchAll(/`([\w-]+)(\/[\w./-]+)`/g)].flatMap(([, folder = "", rest = ""]) =>
        !folders.includes(folder) || isThere(folder + rest) ? [] : [`${page}: ${folder}${rest}`]
      )
    )
  )
})
