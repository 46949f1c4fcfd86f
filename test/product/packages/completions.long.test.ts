// The shell completions know every command and every flag. Bash completes them as it would for a user who presses Tab.
import { assert, beforeAll, it } from "@effect/vitest"
import { Effect } from "effect"
import type { HelpDoc } from "effect/cli"
import { spawnSync } from "node:child_process"
import { helpDocs } from "../../../scripts/release/helpDocs.ts"
import { run } from "../../cli/EmqttdProcess.ts"

let docs: ReadonlyArray<HelpDoc.HelpDoc> = []
beforeAll(async () => {
  docs = await Effect.runPromise(helpDocs)
})

/** As in "emqttd ctl clients list". */
const commandOf = ({ usage }: HelpDoc.HelpDoc): string => /^emqttd( [a-z][a-z-]*)*/.exec(usage)?.[0] ?? ""

const flagsOf = ({ flags }: HelpDoc.HelpDoc): ReadonlyArray<string> => flags.map(({ name }) => `--${name}`)

const subcommandsOf = ({ subcommands = [] }: HelpDoc.HelpDoc): ReadonlyArray<string> =>
  subcommands.flatMap(({ commands }) => commands.map(({ name }) => name))

it("bash completes every command and every flag", async () => {
  const { stdout: script } = await run(["--completions", "bash"])
  const questions = docs.flatMap((doc) => ["", "--"].map((typed) => `${commandOf(doc)} ${typed}`))
  questions.push("emqttd ctl config get queue.cap", "emqttd ctl config set queue.cap", "emqttd --set listeners.tcp.por")
  // The function prints a line for each question: the words that Tab would offer.
  const { status, stderr, stdout } = spawnSync("bash", ["--norc"], {
    encoding: "utf8",
    input: `${script}
      offer() {
        COMP_LINE="$1"; read -ra COMP_WORDS <<< "$1"; [[ "$1" == *" " ]] && COMP_WORDS+=("")
        COMP_POINT=\${#COMP_LINE}; COMP_CWORD=$((\${#COMP_WORDS[@]} - 1)); COMPREPLY=()
        _emqttd emqttd "\${COMP_WORDS[-1]}" 2>&1; echo "\${COMPREPLY[@]}"
      }
      ${questions.map((line) => `offer '${line}'`).join("\n")}
    `
  })
  assert.deepStrictEqual([status, stderr], [0, ""])
  const offered = stdout.split("\n").map((line) => line.split(" "))
  assert.isAbove(docs.length, 60)
  docs.forEach((doc, index) => {
    assert.includeMembers(offered[2 * index] ?? [], [...subcommandsOf(doc)], questions[2 * index])
    assert.includeMembers(offered[2 * index + 1] ?? [], [...flagsOf(doc)], questions[2 * index + 1])
  })
  assert.deepStrictEqual(offered.slice(-4, -1).flat(), ["queue.capacity", "queue.capacity=", "listeners.tcp.port="])
  const inherited = ["--url", "--key", "--key-file", "--cacert", "--socket", "--json", "--data"]
  const ofStatus = questions.indexOf("emqttd ctl status --")
  assert.includeMembers(offered[ofStatus] ?? [], inherited)
})

it.each([["zsh", (flag: string) => `--${flag}`], ["fish", (flag: string) => `-l ${flag}`]] as const)(
  "the completions for %s have every command and every flag",
  async (shell, written) => {
    const { stdout: script } = await run(["--completions", shell])
    const words = new Set(script.split(/[^\w -]|(?<=\w) (?=\S)/).map((word) => word.trim()))
    for (const doc of docs) {
      for (const name of subcommandsOf(doc)) assert.isTrue(words.has(name), `${commandOf(doc)} ${name}`)
      for (const { name } of doc.flags) assert.include(script, written(name), commandOf(doc))
    }
  }
)
