// Turns the failure of a connection to a database into that of a sink. The words of the server are kept apart from the
// message, because they may quote values.
import type { BackendFailure, ServerError } from "../../access/backends/Backend.ts"
import { SinkFailed, sinkFailed, type Verdict } from "../Sink.ts"

export type Classify = (error: ServerError) => readonly [Verdict, meaning: string]

/** A failure that the server has not reported concerns the connection. */
export const databaseFailure =
  (name: string, classify: Classify) => ({ message, reported }: BackendFailure): SinkFailed => {
    if (reported === undefined) return new SinkFailed({ kind: "passing", message })
    const [verdict, meaning] = classify(reported)
    // A script of Redis can begin its error with any word.
    const code = reported.number ?? (/^[A-Z0-9]{3,12}$/.test(reported.code) ? reported.code : "without a code")
    return sinkFailed(verdict, { message: `${name}: ${meaning} (error ${code})`, response: reported.text })
  }
