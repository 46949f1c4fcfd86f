// The command that runs the broker as a process. It runs the source on the runtime of the tests, unless EMQTTD_BINARY
// names an executable (`make test-binary`). That path is relative to the project's root.
import * as path from "node:path"

export const projectRoot = path.resolve(import.meta.dirname, "../..")

const given = process.env["EMQTTD_BINARY"] ?? ""

/** The executable under test. Undefined: the tests run the source. */
export const brokerBinary: string | undefined = given === "" ? undefined : path.resolve(projectRoot, given)

export interface Program {
  readonly command: string
  readonly args: ReadonlyArray<string>
}

/** Returns the command that runs `file` on the runtime of the tests. The path is relative to the project's root. */
export const sourceProgram = (file: string): Program => ({
  command: process.execPath,
  args: [
    ...(process.versions["deno"] === undefined ? [] : ["run", "-A", "--config", path.join(projectRoot, "deno.json")]),
    path.join(projectRoot, file)
  ]
})

export const brokerProgram: Program = brokerBinary === undefined
  ? sourceProgram("src/main.ts")
  : { command: brokerBinary, args: [] }

/** The tests turn down Bun's compilers and its collector. This wrapper gives a process the defaults. */
export const withBunDefaults = [
  "env",
  ...Object.keys(process.env).filter((name) => /^(BUN_JSC|BUN_GC|MIMALLOC)_/.test(name)).flatMap((name) => ["-u", name])
]
