// The errors of the endpoints below /api/v5, in the form that EMQX's HTTP clients know: {code, message}.
import { Data } from "effect"
import type { Refused } from "../../manage/faults.ts"

export class EmqxFault extends Data.TaggedError("EmqxFault")<{
  readonly status: number
  readonly code: string
  readonly message: string
}> {}

export const badRequest = (message: string): EmqxFault => new EmqxFault({ status: 400, code: "BAD_REQUEST", message })
export const notFound = (message: string): EmqxFault => new EmqxFault({ status: 404, code: "NOT_FOUND", message })
export const alreadyExists = (message: string): EmqxFault =>
  new EmqxFault({ status: 409, code: "ALREADY_EXISTS", message })

export const faultOf = ({ code, message }: Refused): EmqxFault =>
  code === "already_exists"
    ? alreadyExists(message)
    : code === "not_on_disk"
    ? new EmqxFault({ status: 503, code: "SERVICE_UNAVAILABLE", message })
    : badRequest(message)

export const faultAnswer = (
  { code, message, status }: Pick<EmqxFault, "code" | "message" | "status">,
  headers: Readonly<Record<string, string>> = {}
): Response => Response.json({ code, message }, { status, headers })
