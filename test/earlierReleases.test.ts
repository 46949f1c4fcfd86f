// Keeps the past in two folders: the migration reads what any release has stored, and the upgrade serves the nodes of
// the last release. Any other mention of an earlier release belongs to a branch that should move there, or be deleted.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { projectRoot } from "./support/brokerCommand.ts"

const foldersOfThePast = ["src/store/migration/", "src/app/upgrade/"]

const textOf = (file: string): string => fs.readFileSync(path.join(projectRoot, file), "utf8")

const { version } = JSON.parse(textOf("package.json"))
const earlierReleases = Array.from(textOf("CHANGELOG.md").matchAll(/^## (\d+\.\d+\.\d+)/gm), ([, one = ""]) => one)
  .filter((one) => one !== version)

/** Name the versions of other programs by their numbers, as in "MQTT 3" or "EMQX 4". */
const phrases = [
  "(?:earlier|older|previous|former|old|last) (?:release|ctl)s?",
  "(?:earlier|older|previous|former|old) versions?",
  // The former node of a session is where it was before a move.
  "(?:earlier|older) (?:node|worker|peer|program)s?",
  "(?:release|version|node|member|worker)s? (?:from )?before \\d+\\.\\d+\\.\\d+",
  "downgrad(?:e[sd]?|ing)"
]

/** What stands between two words, also if a comment or a text continues in the next line. */
const gap = /[\s/*"`+]+/.source

/** Returns each mention with its line. */
const mentionsIn = (text: string, releases: ReadonlyArray<string>): ReadonlyArray<string> => {
  const numbers = releases.map((one) => one.replaceAll(".", "\\."))
  const short = numbers.map((one) => `(?:release|version) ${one.replace(/\\\.\d+$/, "")}`)
  const words = [...phrases, ...short].join("|").replaceAll(" ", gap)
  const pattern = new RegExp(`(?:\\b(?:${words})|(?<![\\d.])(?:${numbers.join("|")}))\\b(?!\\.\\d)`, "gi")
  return Array.from(
    text.matchAll(pattern),
    ({ 0: found, index }) => `${text.slice(0, index).split("\n").length}: ${found.replace(/[^\w.]+/g, " ")}`
  )
}

it("only the migration and the upgrade name an earlier release", () => {
  assert.include(earlierReleases, "0.1.0")
  const files = fs.readdirSync(path.join(projectRoot, "src"), { recursive: true, encoding: "utf8" })
    .map((file) => `src/${file.split(path.sep).join("/")}`)
    .filter((file) => /\.(?:tsx?|css|html)$/.test(file) && !foldersOfThePast.some((one) => file.startsWith(one)))
  const found = files.sort().flatMap((file) => mentionsIn(textOf(file), earlierReleases).map((one) => `${file}:${one}`))
  assert.deepStrictEqual(found, [])
})

it.each([
  [`since: "0.4.0"`, ["1: 0.4.0"]],
  ["\n// Version 0.4 did not store it.", ["2: Version 0.4"]],
  ["// A node of an earlier\n  // release omits it.", ["1: earlier release"]],
  ["/**\n * Older\n * nodes ignore it after a downgrade.\n */", ["2: Older nodes", "3: downgrade"]],
  [`"It runs an older " +\n  "version."`, ["1: older version"]],
  ["// A release before 0.5.0 lacks it.", ["1: release before 0.5.0"]],
  [`// 10.0.4.0, 0.4.0.1 and 0.5.0 take 0.4 ms on its former node, with MQTT 3.`, []]
])("%j has the mentions %j", (text, expected) => assert.deepStrictEqual(mentionsIn(text, ["0.4.0"]), expected))
