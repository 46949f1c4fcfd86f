// Checks bcrypt hashes in threads of their own, because bcrypt is computed in JavaScript and would block the event loop.
// A thread has one question at a time, and the callers limit the number of questions. The process does not wait for
// the threads to end. Every question gets a response, even if its thread dies.
import { Effect } from "effect"
import type { Worker } from "node:worker_threads"
import { threads } from "../../../base/platform/threads.ts"
import { type AuthenticatorFailure, authenticatorFailure } from "../Authenticator.ts"

export interface BcryptQuestion {
  readonly hash: string
  readonly password: Uint8Array
}

/** An idle thread ends after this time, in ms. The last one stays. */
const idleMillis = 10_000

interface BcryptThread {
  readonly worker: Worker
  respond: ((result: Effect.Effect<boolean, AuthenticatorFailure>) => void) | undefined
  timer: ReturnType<typeof setTimeout> | undefined
}

class BcryptThreads {
  private readonly all = new Set<BcryptThread>()

  verify(hash: string, password: Uint8Array): Effect.Effect<boolean, AuthenticatorFailure> {
    return Effect.callback((resume) => {
      const thread = [...this.all].find(({ respond }) => respond === undefined) ?? this.start()
      clearTimeout(thread.timer)
      thread.respond = resume
      const question: BcryptQuestion = { hash, password: Uint8Array.from(password) }
      thread.worker.postMessage(question, [])
    })
  }

  private start(): BcryptThread {
    const worker = threads.start(import.meta.url, "./bcryptThread.ts")
    const thread: BcryptThread = { worker, respond: undefined, timer: undefined }
    const conclude = (result: Effect.Effect<boolean, AuthenticatorFailure>) => {
      const { respond } = thread
      thread.respond = undefined
      respond?.(result)
    }
    worker.on("message", (isRight: boolean) => {
      thread.timer = setTimeout(() => this.all.size > 1 && this.all.delete(thread) && worker.terminate(), idleMillis)
      thread.timer.unref()
      conclude(Effect.succeed(isRight))
    })
    const died = () => {
      this.all.delete(thread)
      conclude(Effect.fail(authenticatorFailure("the thread that checks bcrypt has died")))
    }
    worker.on("error", died)
    worker.on("exit", died)
    // On Node.js a listener that is added later would keep the process alive again.
    worker.unref()
    this.all.add(thread)
    return thread
  }
}

export const bcryptThread = new BcryptThreads()
