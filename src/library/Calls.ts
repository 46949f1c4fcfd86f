// Calls the functions of the program that has made the broker, and reports failures to it.
// Nothing that such a function does reaches the broker as an exception, or the process as an unhandled
// rejection. No failure is silent.
import { clearTimeout, setTimeout } from "node:timers"
import { errorMessage } from "../base/std/errors.ts"
import { isPromise } from "../features/plugins/readOutcome.ts"
import { EventLog } from "../metrics/EventLog.ts"
import { callerIsTold } from "../metrics/generalAlerts.ts"
import type { BrokerError, BrokerFunctions } from "./LibraryApi.ts"

/** Clients can make a function fail again and again. So the process gets only a few warnings in this time. */
const warningWindowMillis = 10_000

/** A function whose result the broker waits for. */
export interface AwaitedCall<A> {
  readonly name: string
  readonly call: () => unknown
  /** Throws if the result has no meaning. */
  readonly read: (result: unknown) => A
  /** The result if the function fails or is late. */
  readonly otherwise: A
}

export class Calls {
  private readonly onError: BrokerFunctions["onError"]
  private readonly limitMillis: number
  private readonly timers = new Set<ReturnType<typeof setTimeout>>()
  private readonly warnings = new EventLog(
    (_level, code, { detail, text }) => process.emitWarning(`${text}`, { type: "emqttd", code, detail: `${detail}` }),
    () => performance.now(),
    warningWindowMillis
  )

  constructor(onError: BrokerFunctions["onError"], limitMillis: number) {
    this.onError = onError
    this.limitMillis = limitMillis
  }

  /** Returns at once if the function does. The promise never rejects. */
  ask<A>({ call, name, otherwise, read }: AwaitedCall<A>): A | Promise<A> {
    const failed = (cause: unknown): A => {
      this.report(functionFailed(name, cause))
      return otherwise
    }
    try {
      const result = call()
      return isPromise(result) ? this.inTime(result).then(read).catch(failed) : read(result)
    } catch (cause) {
      return failed(cause)
    }
  }

  /** Calls a function whose result nobody needs. */
  tell<A>(name: string, listener: (value: A) => unknown, value: A): void {
    guarded(listener, value, (cause) => this.report(functionFailed(name, cause)))
  }

  report(error: BrokerError): void {
    if (this.onError === undefined) return this.warn(error)
    guarded(this.onError, error, (cause) => {
      this.warn(error)
      this.warn(functionFailed("onError", cause))
    })
  }

  /** Stops the time limits, so that a function that never returns does not keep the process alive. */
  close(): void {
    for (const timer of this.timers) clearTimeout(timer)
    this.timers.clear()
  }

  private inTime(result: PromiseLike<unknown>): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        this.timers.delete(timer)
        reject(new Error(`no response within authentication.timeout (${this.limitMillis} ms)`))
      }, this.limitMillis)
      this.timers.add(timer)
      void Promise.resolve(result).then(resolve, reject).finally(() => {
        clearTimeout(timer)
        this.timers.delete(timer)
      })
    })
  }

  private warn({ cause, code, message }: BrokerError): void {
    const stack = cause instanceof Error && cause.stack !== undefined ? `${cause.stack}\n` : ""
    this.warnings.warning(
      code,
      { text: message, detail: `${stack}Give createBroker an onError to get these errors.` },
      callerIsTold
    )
  }
}

const functionFailed = (name: string, cause: unknown): BrokerError =>
  brokerError("function_failed", `${name} has failed: ${errorMessage(cause)}`, { cause })

const guarded = <A>(listener: (value: A) => unknown, value: A, failed: (cause: unknown) => void): void => {
  try {
    const result = listener(value)
    if (isPromise(result)) result.then(undefined, failed)
  } catch (cause) {
    failed(cause)
  }
}

/**
 * Makes the errors that the library gives to its host program. They are plain errors with a code, as those of Node.js
 * are.
 */
export const brokerError = (
  code: BrokerError["code"],
  message: string,
  { cause, reasonCode }: { readonly cause?: unknown; readonly reasonCode?: number } = {}
): BrokerError =>
  Object.assign(
    new Error(message, cause === undefined ? {} : { cause }),
    { name: "BrokerError", code },
    reasonCode === undefined ? {} : { reasonCode }
  )

export const brokerClosed = (): BrokerError => brokerError("closed", "the broker is closed")
