// Checks bcrypt hashes in a thread of its own, because bcrypt is computed in JavaScript and would block the event loop.
// The thread starts with the first question, and the process does not wait for it to end. Every question gets a
// response, even if the thread dies.
import { Effect } from "effect"
import type { Worker } from "node:worker_threads"
import { threads } from "../../../platform/threads.ts"
import { type AuthenticatorFailure, authenticatorFailure } from "../Authenticator.ts"

export interface BcryptQuestion {
  readonly id: number
  readonly hash: string
  readonly password: Uint8Array
}

export interface BcryptResult {
  readonly id: number
  readonly right: boolean
}

class BcryptThread {
  private thread: Worker | undefined
  private lastId = 0
  private readonly asked = new Map<number, (result: Effect.Effect<boolean, AuthenticatorFailure>) => void>()

  verify(hash: string, password: Uint8Array): Effect.Effect<boolean, AuthenticatorFailure> {
    return Effect.callback((resume) => {
      const id = ++this.lastId
      this.asked.set(id, resume)
      const question: BcryptQuestion = { id, hash, password: Uint8Array.from(password) }
      this.thread ??= this.start()
      this.thread.postMessage(question, [])
    })
  }

  private start(): Worker {
    const thread = threads.start(import.meta.url, "./bcryptThread.ts")
    thread.on("message", ({ id, right }: BcryptResult) => {
      const resume = this.asked.get(id)
      this.asked.delete(id)
      resume?.(Effect.succeed(right))
    })
    const died = () => {
      if (this.thread !== thread) return
      this.thread = undefined
      const waiting = [...this.asked.values()]
      this.asked.clear()
      for (const resume of waiting) resume(Effect.fail(authenticatorFailure("the thread that checks bcrypt has died")))
    }
    thread.on("error", died)
    thread.on("exit", died)
    // On Node.js a listener that is added later would keep the process alive again.
    thread.unref()
    return thread
  }
}

export const bcryptThread = new BcryptThread()
