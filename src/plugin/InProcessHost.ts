// Runs a trusted plugin in the broker itself. A hook that answers at once costs a function call. Invariant: a new version
// of the file is loaded under a new name, because the runtimes keep a module that they have loaded.
import { copyFile, readFile, rm } from "node:fs/promises"
import { basename, dirname, extname, join } from "node:path"
import { withOwnBytes } from "./batch.ts"
import { failed, type Outcome, type PluginFacts, type PluginStart, type Question } from "./calls.ts"
import { PluginFault } from "./loadPlugin.ts"
import type { HostEvents, PluginHost } from "./PluginHost.ts"
import { PluginRunner } from "./PluginRunner.ts"

/** The version of each file that this process loaded last, and the name under which the runtime knows it. */
const loaded = new Map<string, { readonly text: string; readonly path: string }>()
/** Files that the runtime has seen, even if they had a fault. */
const seen = new Set<string>()
let copies = 0

const loadAgain = async (start: PluginStart, events: HostEvents): Promise<PluginRunner> => {
  const { file } = start
  const text = await readFile(file, "utf8")
  const before = loaded.get(file)
  const isCopied = before?.text !== text && seen.has(file)
  const path = before?.text === text ? before.path : isCopied ? await copyOf(file) : file
  seen.add(file)
  try {
    const runner = await PluginRunner.load({ ...start, file: path }, events.deed)
    loaded.set(file, { text, path })
    return runner
  } finally {
    if (isCopied) await rm(path, { force: true })
  }
}

/** The copy is beside the file, so that its imports work. */
const copyOf = async (file: string): Promise<string> => {
  const ending = extname(file)
  const copy = join(dirname(file), `.${basename(file, ending)}-${process.pid}-${++copies}${ending}`)
  try {
    await copyFile(file, copy)
    return copy
  } catch (error) {
    throw new PluginFault(`the new version needs a restart, because the broker cannot write a copy beside it: ${error}`)
  }
}

export class InProcessHost implements PluginHost {
  readonly facts: PluginFacts
  readonly takesBatches = false
  private readonly runner: PluginRunner
  private isOver = false

  private constructor(runner: PluginRunner) {
    this.runner = runner
    this.facts = runner.facts
  }

  /** Rejects with PluginFault. */
  static async open(start: PluginStart, events: HostEvents): Promise<InProcessHost> {
    const host: { current: InProcessHost | undefined } = { current: undefined }
    const deed: HostEvents["deed"] = (one) => {
      if (host.current?.isOver !== true) events.deed(one)
    }
    return host.current = new InProcessHost(await loadAgain(start, { ...events, deed }))
  }

  ask(question: Question, done: (outcome: Outcome) => void): void {
    if (this.isOver) return done(failed("it has ended"))
    // A plugin may keep or change its payload.
    this.runner.ask(question.hook === "onMessage" ? withOwnBytes(question) : question, done)
  }

  /** The runner has all calls already. */
  cancel(): void {}

  retire(): void {
    this.isOver = true
  }

  end(): void {
    this.isOver = true
  }
}
