// Every relative link in the README, the changelog and docs/ leads to a file that exists, and its anchor to a heading there.
// The pages for contributors name only files and folders that exist.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"

const root = path.resolve(import.meta.dirname, "..")
const pages = ["README.md", "CHANGELOG.md", "SECURITY.md"].concat(
  fs.readdirSync(path.join(root, "docs"), { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".md")).map((name) => path.join("docs", name))
)

const withoutCode = (markdown: string): string => markdown.replaceAll(/^ *```[^]*?^ *```/gm, "")

/** As GitHub names headings: lower case, without punctuation, "-" for each blank. */
const anchorsOf = (file: string): ReadonlyArray<string> =>
  [...withoutCode(fs.readFileSync(file, "utf8")).matchAll(/^#+ +(.+?) *$/gm)].map(([, heading = ""]) =>
    heading.toLowerCase().replaceAll(/[^\p{L}\p{N}\s_-]/gu, "").replaceAll(" ", "-")
  )

it("links between pages lead somewhere", () => {
  const broken = pages.flatMap((page) => {
    const text = withoutCode(fs.readFileSync(path.join(root, page), "utf8")).replaceAll(/`[^`\n]*`/g, "")
    return [...text.matchAll(/\]\(([^)\s]+)\)/g)].flatMap(([, link = ""]) => {
      if (/^[a-z]+:/.test(link)) return []
      const [name = "", anchor] = link.split("#")
      const file = name === "" ? path.join(root, page) : path.resolve(root, path.dirname(page), name)
      const isGood = fs.existsSync(file) &&
        (anchor === undefined || !file.endsWith(".md") || anchorsOf(file).includes(anchor))
      return isGood ? [] : [`${page}: ${link}`]
    })
  })
  assert.deepStrictEqual(broken, [])
})

/** `src/mqtt/Packet.ts`, or `mqtt/Packet` for short. */
const isThere = (name: string): boolean =>
  [name, `src/${name}`, `src/${name}.ts`].some((file) => fs.existsSync(path.join(root, file)))

it("the pages for contributors name files that exist", () => {
  const folders = ["src", "test", "scripts", "etc", "packaging", ...fs.readdirSync(path.join(root, "src"))]
  const missing = ["architecture", "actors", "style", "testing", "CONTRIBUTING", "cluster-internals"].flatMap(
    (page) => {
      const text = withoutCode(fs.readFileSync(path.join(root, "docs", `${page}.md`), "utf8"))
      return [...text.matchAll(/`([\w-]+)(\/[\w./-]+)`/g)].flatMap(([, folder = "", rest = ""]) =>
        !folders.includes(folder) || isThere(folder + rest) ? [] : [`docs/${page}.md: ${folder}${rest}`]
      )
    }
  )
  assert.deepStrictEqual(missing, [])
})
