// A path below /api/v5, its methods and their errors. emqxPart.ts has checked the principal's role before.
import { Data, Effect, Schema } from "effect"
import type { HttpRemote } from "../../../broker/http/HttpServer.ts"
import type { Refused } from "../../../manage/errors.ts"
import type { Principal } from "../../../manage/Principal.ts"
import { BodyError, readJsonBody } from "../../../manage/server/readJsonBody.ts"

export interface EmqxRequest {
  readonly request: Request
  readonly remote: HttpRemote
  readonly query: URLSearchParams
  /** The decoded texts in place of each `*` of the path. */
  readonly names: ReadonlyArray<string>
  readonly principal: Principal
}

export type EmqxHandler = (asked: EmqxRequest) => Effect.Effect<Response, EmqxError | Refused>

export type EmqxRoute = Readonly<Partial<Record<"GET" | "POST" | "PUT" | "DELETE", EmqxHandler>>>

/** The key is the path below /api/v5. `*` stands for one segment. */
export type EmqxRoutes = Readonly<Record<string, EmqxRoute>>

export const noContent = (): Response => new Response(null, { status: 204 })

export const readBody = <A>(request: Request, schema: Schema.Codec<A, unknown>): Effect.Effect<A, EmqxError> =>
  Effect.flatMap(
    Effect.promise(() => readJsonBody(request)),
    (value) => value instanceof BodyError ? badRequest(value.message) : decodeAs(schema, value)
  )

const longestMessage = 1_000

/** The error says in one line which field is wrong. */
export const decodeAs = <A>(schema: Schema.Codec<A, unknown>, value: unknown): Effect.Effect<A, EmqxError> =>
  Effect.mapError(
    Schema.decodeUnknownEffect(schema)(value),
    ({ message }) => badRequest(message.slice(0, longestMessage).split("\n").map((line) => line.trim()).join(" "))
  )

/** The errors of the endpoints below /api/v5, in the form that EMQX's clients know: {code, message}. */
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
