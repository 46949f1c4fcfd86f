// The thread that uses the database. SQLite waits for the disk here and never on the event loop. This file is an entry
// point of the build.
// Invariant: it answers every request once, in the order of arrival.
import { parentPort } from "node:worker_threads"
import { StoreTrouble, troubleOf } from "./failures.ts"
import type { Answer, Ask, FromWriter, OpenOptions, ToWriter } from "./protocol.ts"
import { StoreFile } from "./StoreFile.ts"

const none: OpenOptions = { file: "", name: "", sync: true }
let opened = none
let store: StoreFile | undefined
let idle: ReturnType<typeof setTimeout> | undefined

const say = (message: FromWriter, transfer: ReadonlyArray<ArrayBuffer> = []): void =>
  parentPort?.postMessage(message, [...transfer])

const open = (): StoreFile => new StoreFile(opened, (message, fields) => say({ _tag: "Notice", message, fields }))

const answerTo = (ask: Ask): Answer => {
  if (ask._tag === "Open") {
    opened = ask.options
    store = open()
    return store.highest()
  }
  // If a new thread could not open the store after a crash, this tries again.
  if (store === undefined && opened !== none && ask._tag !== "Close") store = open()
  if (store === undefined) throw new StoreTrouble("failing", "the store is not open")
  switch (ask._tag) {
    case "Commit":
      return store.commit(new Uint8Array(ask.batch, 0, ask.length))
    case "ReadSessions":
      return store.readSessions(ask.after, ask.limit).buffer
    case "ReadDeliveries":
      return store.readDeliveries(ask.session, ask.after, ask.limit).buffer
    case "NextDelivery":
      return store.nextDelivery(ask.session, ask.after)
    case "ReadRetained":
      return store.readRetained(ask.after, ask.limit).buffer
    case "ReadRecords":
      return store.readRecords(ask.kind, ask.after, ask.limit).buffer
    case "RecordKinds":
      return store.recordKinds()
    case "Tidy":
      return store.tidy()
    case "Stats":
      return store.stats()
    case "Close":
      store.close()
      store = undefined
      opened = none
      return null
    default:
      return ask satisfies never
  }
}

/** Only the first failure is logged until a checkpoint succeeds again. */
let checkpointFails = false

/** Runs after an answer, so that no request waits for it. After a failure it runs again with the next commit. */
const checkpoint = (): void => {
  clearTimeout(idle)
  idle = undefined
  try {
    store?.checkpoint()
    checkpointFails = false
  } catch (error) {
    if (checkpointFails) return
    checkpointFails = true
    say({ _tag: "Notice", message: `${troubleOf(opened.name, error).message} (checkpoint)`, fields: {} })
  }
}

parentPort?.on("message", ({ ask, id }: ToWriter) => {
  try {
    const answer = answerTo(ask)
    const done: FromWriter = { _tag: "Done", id, answer }
    say(done, answer instanceof ArrayBuffer ? [answer] : [])
  } catch (error) {
    const { kind, message } = troubleOf(opened.name, error)
    say({ _tag: "Failed", id, kind, message })
    return
  }
  if (ask._tag === "Close") clearTimeout(idle)
  if (ask._tag !== "Commit") return
  if (store?.checkpointIsDue === true) checkpoint()
  else idle ??= setTimeout(checkpoint, 1_000)
})
