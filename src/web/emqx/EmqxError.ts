// The errors of the endpoints below /api/v5, in the form that EMQX's HTTP clients know: {code, message}.
import { Data } from "effect"
import type { Refused } from "../../manage/errors.ts"

export class EmqxError extends Data.TaggedError("EmqxError")<{
  readonly status: number
  readonly code: string
  readonly message: string
}> {}

export const badRequest = (message: string): EmqxError => new EmqxError({ status: 400, code: "BAD_REQUEST", message })
export const notFound = (message: string): EmqxError => new EmqxError({ status: 404, code: "NOT_FOUND", message })
export const alreadyExists = (message: string): EmqxError =>
  new EmqxError({ status: 409, code: "ALREADY_EXISTS", message })

export const errorOf = ({ code, message }: Refused): EmqxError =>
  code === "already_exists"
    ? alreadyExists(message)
    : code === "not_on_disk"
    ? new EmqxError({ status: 503, code: "SERVICE_UNAVAILABLE", message })
    : badRequest(message)

export const emqxError = (
  { code, message, status }: Pick<EmqxError, "code" | "message" | "status">,
  headers: Readonly<Record<string, string>> = {}
): Response => Response.json({ code, message }, { status, headers })
