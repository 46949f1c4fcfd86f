// Runs the real program as a child process, from source on the runtime of the tests or as an executable. It waits for
// output or for the exit, and never sleeps.
import { type ChildProcess, spawn } from "node:child_process"
import { brokerProgram, projectRoot, sourceProgram } from "../support/brokerCommand.ts"

export interface Ended {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

export interface SpawnOptions {
  readonly environment?: { readonly [name: string]: string }
  readonly cwd?: string
  /** A source file to run instead of the broker. The path is relative to the project's root. */
  readonly program?: string
  /** Another build of the broker. */
  readonly executable?: string | undefined
  /** Runs without root's right to read and write all files. */
  readonly unprivileged?: boolean
  /** A wrapper command with its arguments. The wrapper must replace itself with the program. */
  readonly within?: ReadonlyArray<string>
  /** The text for standard input. By default there is no input. */
  readonly input?: string
}

const withoutCapabilities = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"]

export class EmqttdProcess {
  readonly ended: Promise<Ended>
  stdout = ""
  stderr = ""
  readonly #child: ChildProcess
  readonly #watchers = new Set<() => void>()
  #isOver = false

  constructor(
    args: ReadonlyArray<string>,
    { cwd, environment = {}, executable, input, program, unprivileged = false, within = [] }: SpawnOptions = {}
  ) {
    const own = Object.entries(process.env).filter(([name]) => !name.startsWith("EMQTTD_") && name !== "NO_COLOR")
    const broker = executable === undefined ? brokerProgram : { command: executable, args: [] }
    const run = program === undefined ? broker : sourceProgram(program)
    const limited = unprivileged && process.getuid?.() === 0 ? withoutCapabilities : []
    const [command = run.command, ...all] = [...within, ...limited, run.command, ...run.args, ...args]
    // All brokers would want the default port of the HTTP API. Release 0.1.0 does not know this setting.
    const withoutHttp = executable === undefined ? { EMQTTD_HTTP__ENABLED: "false" } : {}
    this.#child = spawn(command, all, {
      cwd: cwd ?? projectRoot,
      env: { ...Object.fromEntries(own), ...withoutHttp, ...environment },
      stdio: [input === undefined ? "ignore" : "pipe", "pipe", "pipe"]
    })
    this.#child.stdin?.end(input)
    this.#child.stdout?.setEncoding("utf8").on("data", (text: string) => {
      this.stdout += text
      this.#look()
    })
    this.#child.stderr?.setEncoding("utf8").on("data", (text: string) => {
      this.stderr += text
      this.#look()
    })
    this.ended = new Promise((resolve) =>
      this.#child.on("close", (code) => {
        this.#isOver = true
        this.#look()
        resolve({ code, stdout: this.stdout, stderr: this.stderr })
      })
    )
  }

  /** Waits until stderr matches the pattern, and returns the first match. */
  told(pattern: RegExp): Promise<RegExpExecArray> {
    return this.until(String(pattern), (stderr) => pattern.exec(stderr))
  }

  /** Waits until `find` finds something in stderr, and returns it. */
  until<A>(what: string, find: (stderr: string) => A | null): Promise<A> {
    return new Promise((resolve, reject) => {
      const watch = () => {
        const found = find(this.stderr)
        if (found === null && !this.#isOver) return
        this.#watchers.delete(watch)
        if (found !== null) resolve(found)
        else reject(new Error(`ended without ${what}:\n${this.stderr}${this.stdout}`))
      }
      this.#watchers.add(watch)
      watch()
    })
  }

  #look(): void {
    for (const watch of [...this.#watchers]) watch()
  }

  get pid(): number {
    return this.#child.pid ?? 0
  }

  /** After that, `pid` may be the id of another process. */
  get hasExited(): boolean {
    return this.#child.exitCode !== null || this.#child.signalCode !== null
  }

  /** Avoids `child.kill`, after which Deno reports the signal instead of the exit code. */
  signal(name: NodeJS.Signals): void {
    if (this.#child.pid !== undefined && !this.#isOver) process.kill(this.#child.pid, name)
  }

  /** Call this in `finally`, so that no process stays behind. */
  kill(): void {
    if (!this.#isOver) this.#child.kill("SIGKILL")
  }
}

/** Runs the program and waits for its exit. */
export const run = (args: ReadonlyArray<string>, options?: SpawnOptions): Promise<Ended> =>
  new EmqttdProcess(args, options).ended
