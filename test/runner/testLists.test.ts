// The lists of test files follow the files. Without these checks, a renamed file would leave its list in silence.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { denoTests, denoTestsOfRelease } from "./denoTests.ts"
import { root, usersOfReleaseCheck } from "./lists.ts"
import { longTests } from "./longTests.ts"
import { libraryTests, releaseTests } from "./releaseTests.ts"

const filesOf = (pattern: string): ReadonlyArray<string> => fs.globSync(pattern, { cwd: root })

/** Turns `a/{b,c}` into `a/b` and `a/c`. */
const alternativesOf = (pattern: string): ReadonlyArray<string> => {
  const [braces, choices] = /\{([^}]*)\}/.exec(pattern) ?? []
  if (braces === undefined || choices === undefined) return [pattern]
  return choices.split(",").flatMap((choice) => alternativesOf(pattern.replace(braces, choice)))
}

const lists = { denoTests, denoTestsOfRelease, libraryTests, longTests, releaseTests }

it.each(Object.entries(lists))("each entry of %s names a file that exists", (_, list) => {
  assert.deepStrictEqual(list.flatMap(alternativesOf).filter((pattern) => filesOf(pattern).length === 0), [])
})

it("the lists for Deno have each test that asks for its runtime", () => {
  const asksForRuntime = /\b(runtimeName|onBun|canInterruptThreads)\b|process\.versions\[/
  const known = new Set([
    ...[...denoTests, ...denoTestsOfRelease].flatMap(alternativesOf).flatMap(filesOf),
    "test/runner/testLists.test.ts",
    // These ask only to skip themselves on Deno.
    "test/e2e/paceCompiler.test.ts",
    "test/release/npmPackage.test.ts"
  ])
  const missing = filesOf("test/**/*.test.ts")
    .filter((file) => !known.has(file) && asksForRuntime.test(fs.readFileSync(path.join(root, file), "utf8")))
  assert.deepStrictEqual(missing, [])
})

it("only test files ask whether this is the release check, so that it runs each of them", () => {
  assert.deepStrictEqual(usersOfReleaseCheck().filter((file) => !file.endsWith(".test.ts")), [])
})
