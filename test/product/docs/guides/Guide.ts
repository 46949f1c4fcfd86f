// Runs the commands of a page as a reader types them: in order, in one shell, beginning in an empty folder.
// docs/internals/manual.md describes what a page can say.
// Invariant: the commands reach no other machine and no port of this one. They run in a network namespace that has only
// loopback, so the documented ports are free. `forward` and `expose` connect it with the servers of the test.
import { assert } from "@effect/vitest"
import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from "node:child_process"
import { once } from "node:events"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { createInterface } from "node:readline"
import { onTestFinished } from "vitest"
import { onlyIf } from "../../../support/applicable.ts"
import { projectRoot, sourceProgram } from "../../../support/brokerCommand.ts"
import { Relay } from "../../../support/Relay.ts"
import { brokerInShell } from "../../../support/Terminal.ts"

const namespaces = [
  ...(process.getuid?.() === 0 ? [] : ["--map-root-user"]),
  ...["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
]

/** The options of a guide's test. */
export const canRunGuides = {
  ...onlyIf(process.platform === "linux" && spawnSync("unshare", [...namespaces, "true"]).status === 0),
  timeout: 900_000
}

const quoted = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`

interface Step {
  readonly line: number
  /** The text of the last heading above it. */
  readonly heading: string
  readonly script: string
}

const withChecks = (script: string): string =>
  script.replaceAll(
    /^((?:.*\\\n)*.*?)\s+# prints: (.*)$/gm,
    (_, command, expected) => `prints ${quoted(expected)} ${quoted(command)}`
  )

const scriptOf = (language: string, body: string): string | undefined => {
  if (language === "sh") return withChecks(body)
  const [, add, file] = /^(?:#|\/\/|--) (Add to )?([\w./-]+\.\w+)\n/.exec(body) ?? []
  if (file === undefined) return undefined
  return `mkdir -p ${quoted(path.dirname(file))}; printf %s ${quoted(body)} ${add ? ">>" : ">"} ${quoted(file)}`
}

export const stepsOf = (text: string): ReadonlyArray<Step> => {
  const steps: Array<Step> = []
  let heading = ""
  for (const match of text.matchAll(/^#+ (.*)$|^( *)```(\w*).*\n([^]*?)^ *```$|<!-- test: ([^]*?) -->/gm)) {
    const [, title, indent = "", language = "", body = "", hidden] = match
    heading = title ?? heading
    const script = hidden === undefined
      ? scriptOf(language, body.replaceAll(new RegExp(`^${indent}`, "gm"), ""))
      : withChecks(hidden)
    if (script !== undefined) steps.push({ line: text.slice(0, match.index).split("\n").length, heading, script })
  }
  return steps
}

export class Guide {
  private readonly own = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-guide-"))
  /** The reader's folder. */
  readonly folder = path.join(this.own, "work")
  private readonly page: string
  private steps: ReadonlyArray<Step>
  private readonly bash: ChildProcessWithoutNullStreams
  private readonly statuses: AsyncIterator<string>
  private readonly servers: Array<Relay> = []
  private scripts = 0

  /** `page` is a path in the repository. Everything ends with the test. */
  constructor(page: string) {
    this.page = page
    const text = fs.readFileSync(path.join(projectRoot, page), "utf8")
    this.steps = stepsOf(text)
    assert.isNotEmpty(this.steps, `${page} has no commands`)
    fs.mkdirSync(this.folder)
    const names = new Set(["localhost", os.hostname(), ...text.match(/[\w.-]*\bexample\.com\b/g) ?? []])
    fs.writeFileSync(path.join(this.own, "hosts"), `127.0.0.1 ${[...names].join(" ")}\n`)
    const inherited = Object.entries(process.env).filter(([name]) => !/^EMQTTD_|_proxy$/i.test(name))
    const env = {
      ...Object.fromEntries(inherited),
      PATH: `${path.join(import.meta.dirname, "bin")}:${process.env["PATH"]}:/usr/sbin`,
      HOME: this.own,
      NO_COLOR: "1",
      GUIDE_OWN: this.own,
      GUIDE_BROKER: brokerInShell,
      REPOSITORY: projectRoot
    }
    this.bash = spawn("unshare", [...namespaces, "bash", "-s"], { cwd: this.folder, env })
    this.bash.stderr.pipe(process.stderr, { end: false })
    this.statuses = createInterface(this.bash.stdout)[Symbol.asyncIterator]()
    this.bash.stdin.write(`source ${quoted(path.join(import.meta.dirname, "prelude.sh"))}\n`)
    const closed = once(this.bash, "close")
    onTestFinished(async () => {
      this.bash.kill("SIGKILL")
      await closed
      for (const server of this.servers) server.close()
      fs.rmSync(this.own, { recursive: true, force: true, maxRetries: 10 })
    })
  }

  /** Runs the remaining commands, or those before the section `until`. Returns their output. */
  async run(until?: string): Promise<string> {
    const end = until === undefined ? this.steps.length : this.steps.findIndex(({ heading }) => heading === until)
    assert.notStrictEqual(end, -1, `${this.page} has no commands under "${until}"`)
    let output = ""
    for (const { line, script } of this.steps.slice(0, end)) output += await this.shell(script, `${this.page}:${line}`)
    this.steps = this.steps.slice(end)
    return output
  }

  /** Runs a script in the reader's shell. Returns its output, and fails with its first failing command. */
  async shell(script: string, place = "the test"): Promise<string> {
    const file = path.join(this.own, `script-${++this.scripts}`)
    fs.writeFileSync(file, `${script}\n`)
    this.bash.stdin.write(`step ${quoted(file)}\n`)
    const { value: status } = await this.statuses.next()
    const output = fs.readFileSync(`${file}.out`, "utf8")
    if (status !== "0") {
      assert.fail(`${place} ends with ${status}:\n${script}\n\n${output}\n${this.brokerLogs.slice(-4000)}`)
    }
    return output
  }

  get brokerLogs(): string {
    const files = fs.readdirSync(this.own).filter((name) => name.endsWith(".log"))
    return files.map((name) => fs.readFileSync(path.join(this.own, name), "utf8")).join("\n")
  }

  /** Lets the commands reach a server of the test at the port that the page names. */
  async forward(documentedPort: number, serverPort: number): Promise<void> {
    const socket = path.join(this.own, `out-${documentedPort}`)
    this.servers.push(await Relay.start(serverPort, { at: socket }))
    await this.relayInside(documentedPort, socket)
  }

  /** Returns a port at which the test reaches a port of the page. */
  async expose(documentedPort: number, port = 0): Promise<number> {
    const socket = path.join(this.own, `in-${documentedPort}`)
    await this.relayInside(socket, documentedPort)
    const server = await Relay.start(socket, { at: port })
    this.servers.push(server)
    return server.port
  }

  private async relayInside(from: number | string, to: number | string): Promise<void> {
    const { args, command } = sourceProgram("test/product/docs/guides/relay.ts")
    const words = [command, ...args, `${from}`, `${to}`].map(quoted).join(" ")
    await this.shell(`read -r _ < <(${words})`)
  }
}
