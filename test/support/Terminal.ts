// Runs a shell script in a terminal, and types answers as a person would. `script` of util-linux makes the terminal.
import { type ChildProcess, spawn, spawnSync } from "node:child_process"
import { brokerProgram } from "./brokerCommand.ts"
import { eventually } from "./eventually.ts"

export const terminalMissing: string | undefined = spawnSync("script", ["--version"]).status === 0
  ? undefined
  : "script not found"

/** The words that run the broker in a shell. */
export const brokerInShell = [brokerProgram.command, ...brokerProgram.args].map((word) => `'${word}'`).join(" ")

export class Terminal {
  /** Everything that the terminal has shown. */
  text = ""
  readonly exitCode: Promise<number | null>
  private readonly child: ChildProcess
  private seen = 0
  private isOver = false

  constructor(script: string, cwd: string) {
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("EMQTTD_"))
    const env = { ...Object.fromEntries(inherited), SHELL: "bash" }
    this.child = spawn("script", ["-qec", script, "/dev/null"], { cwd, env, stdio: ["pipe", "pipe", "inherit"] })
    this.child.stdout?.setEncoding("utf8").on("data", (part: string) => this.text += part)
    this.exitCode = new Promise((resolve) =>
      this.child.on("close", (code) => {
        this.isOver = true
        resolve(code)
      })
    )
  }

  /** Waits for a text after the one that was waited for last. */
  async shows(wanted: string): Promise<void> {
    await eventually(`the terminal shows ${wanted}`, () => this.isOver || this.text.includes(wanted, this.seen))
    if (!this.text.includes(wanted, this.seen)) throw new Error(`ended without ${wanted}:\n${this.text}`)
    this.seen = this.text.indexOf(wanted, this.seen) + wanted.length
  }

  async answer(question: string, line: string): Promise<void> {
    await this.shows(question)
    this.child.stdin?.write(`${line}\n`)
  }

  async givePassword(password: string): Promise<void> {
    await this.answer("Password for ", password)
    await this.answer("Repeat the password: ", password)
  }

  /** Presses Ctrl-C, and waits for the end. */
  interrupt(): Promise<number | null> {
    if (!this.isOver) this.child.stdin?.write("\x03")
    return this.exitCode
  }
}
