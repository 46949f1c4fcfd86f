// The commands that the page offers for copying, in a real shell.
import { assert, it } from "@effect/vitest"
import { execFileSync } from "node:child_process"
import { commandText } from "../../src/dashboard/format/names.ts"
import { needs } from "../support/applicable.ts"

it(
  "a shell reads each word of a copied command as it was, and the command has no control character",
  needs("bash"),
  () => {
    const words = ["a b", "it's", "$(echo x)", "`echo x`", "a\nb\u001b[0m\u202e", "", "#", "*", "~", "\\", "ä;!"]
    const command = commandText(["printf", "%s\\0", ...words])
    assert.notMatch(command, /\p{C}/u)
    assert.deepStrictEqual(execFileSync("bash", ["-c", command], { encoding: "utf8" }).split("\0"), [...words, ""])
  }
)
