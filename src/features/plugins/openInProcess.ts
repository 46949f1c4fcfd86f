// Runs a trusted plugin in the broker itself. A hook that returns at once costs a function call. A new version of the
// file is loaded under a new name, because the runtimes keep a module that they have loaded.
import { Effect } from "effect"
import { copyFile, readFile, rm } from "node:fs/promises"
import { basename, dirname, extname, join } from "node:path"
import { withOwnBytes } from "./batch.ts"
import { failed, type PluginStart } from "./calls.ts"
import type { HostEvents, PluginHost } from "./HostedPlugin.ts"
import { PluginError } from "./loadPlugin.ts"
import { PluginRunner } from "./PluginRunner.ts"

/** The version of each file that this process loaded last, and the name under which the runtime knows it. */
const loaded = new Map<string, { readonly text: string; readonly path: string }>()
/** Files that the runtime has seen, even if they had an error. */
const seen = new Set<string>()
let copies = 0

const loadAgain = Effect.fnUntraced(function* (start: PluginStart, sideEffect: HostEvents["sideEffect"]) {
  const { file } = start
  const text = yield* Effect.tryPromise({ try: () => readFile(file, "utf8"), catch: PluginError.of })
  const before = loaded.get(file)
  const path = before?.text === text ? before.path : seen.has(file) ? yield* copyOf(file) : file
  seen.add(file)
  const runner = yield* Effect.tryPromise({
    try: () => PluginRunner.load({ ...start, file: path }, sideEffect),
    catch: PluginError.of
  })
  loaded.set(file, { text, path })
  return runner
}, Effect.scoped)

/** The copy is beside the file, so that its imports work. It is removed when the scope ends. */
const copyOf = (file: string) => {
  const ending = extname(file)
  const copy = join(dirname(file), `.${basename(file, ending)}-${process.pid}-${++copies}${ending}`)
  const write = Effect.tryPromise({
    try: () => copyFile(file, copy),
    catch: (error) =>
      new PluginError(`the new version needs a restart, because the broker cannot write a copy beside it: ${error}`)
  })
  return Effect.as(Effect.acquireRelease(write, () => Effect.promise(() => rm(copy, { force: true }))), copy)
}

export const openInProcess = Effect.fnUntraced(function* (start: PluginStart, events: HostEvents) {
  let isOver = false
  const runner = yield* loadAgain(start, (sideEffect) => isOver || events.sideEffect(sideEffect))
  yield* Effect.addFinalizer(() => Effect.sync(() => isOver = true))
  return {
    info: runner.info,
    takesBatches: false,
    ask: (question, done) => {
      if (isOver) return done(failed("it has ended"))
      // A plugin may keep or change its payload.
      runner.ask(question.hook === "onMessage" ? withOwnBytes(question) : question, done)
    },
    // The runner has all calls already, and completes them even after the end of the host.
    cancel: () => {},
    drained: Effect.void
  } satisfies PluginHost
})
