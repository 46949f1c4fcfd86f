// Turns errors of PostgreSQL into the broker's kinds of failure, by SQLSTATE, because the server may translate its
// texts. Codes: https://www.postgresql.org/docs/current/errcodes-appendix.html
import type { SqlError } from "effect/sql/SqlError"
import { type StoreFailure, storeFailure, type StoreFailureKind } from "../Engine.ts"

/** Whole codes, then classes of codes. */
const kinds: ReadonlyMap<string, StoreFailureKind> = new Map([
  ["25006", "read_only"],
  ["42501", "read_only"],
  ["53100", "full"],
  ["53300", "unreachable"],
  ["55P03", "locked"],
  ["57014", "failing"],
  ["XX001", "damaged"],
  // Broken connections, failed logins, missing databases, and servers that start or stop.
  ["08", "unreachable"],
  ["28", "unreachable"],
  ["3D", "unreachable"],
  ["57", "unreachable"],
  // Invalid values, violated constraints and exceeded program limits: the change itself is the cause.
  ["21", "other"],
  ["22", "other"],
  ["23", "other"],
  ["54", "other"]
])

const codeOf = (cause: unknown): string | undefined => {
  for (let at = cause; at instanceof Error; at = at.cause) {
    // Only errors from the server have a severity. A system error such as EPIPE looks like an SQLSTATE too.
    if ("severity" in at && "code" in at && typeof at.code === "string") return at.code
  }
  return undefined
}

/** True if the statement had no effect, because another one changed its rows. READ COMMITTED has no such failures. */
export const isSerializationFailure = (error: SqlError | StoreFailure): boolean =>
  error._tag === "SqlError" && codeOf(error.reason.cause) === "40001"

/** True if the role lacks a privilege. */
export const isDenied = ({ reason }: SqlError): boolean => codeOf(reason.cause) === "42501"

export const isDivisionByZero = (error: SqlError | StoreFailure): boolean =>
  error._tag === "SqlError" && codeOf(error.reason.cause) === "22012"

export const kindOf = ({ reason }: SqlError): StoreFailureKind => {
  const code = codeOf(reason.cause)
  if (code !== undefined) return kinds.get(code) ?? kinds.get(code.slice(0, 2)) ?? "failing"
  // An error without a code is a connection error, or a value that could not be encoded.
  return reason._tag === "ConnectionError" || reason._tag === "AuthenticationError" ? "unreachable" : "other"
}

export const failureOf = (name: string, error: SqlError | StoreFailure): StoreFailure =>
  error._tag === "StoreFailure"
    ? error
    : storeFailure(kindOf(error), `store ${name}: ${causesOf(error.reason.cause, error.reason.message)}`)

/**
 * The innermost message has the actual reason, such as "connect ECONNREFUSED …" or "password authentication failed …".
 */
const causesOf = (cause: unknown, outer: string | undefined): string => {
  const texts = outer === undefined || outer === "" ? [] : [outer]
  for (let at = cause; at instanceof Error && texts.length < 4; at = at.cause) {
    if (at.message !== "" && !texts.includes(at.message)) texts.push(at.message)
  }
  return texts.length === 0 ? "failed" : texts.join(": ").replace(/\s+/g, " ")
}
