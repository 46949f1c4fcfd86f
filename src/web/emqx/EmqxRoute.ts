// A path below /api/v5 and what its methods do. emqxPart.ts has checked the principal's role before.
import { Effect, Schema } from "effect"
import type { HttpRemote } from "../../http/HttpServer.ts"
import type { Refused } from "../../manage/errors.ts"
import type { Principal } from "../../manage/Principal.ts"
import { BodyError, readJsonBody } from "../../manage/server/readJsonBody.ts"
import { badRequest, type EmqxError } from "./EmqxError.ts"

export interface EmqxRequest {
  readonly request: Request
  readonly remote: HttpRemote
  readonly query: URLSearchParams
  /** The decoded texts in place of each `*` of the path. */
  readonly names: ReadonlyArray<string>
  readonly principal: Principal
}

export type EmqxHandler = (asked: EmqxRequest) => Effect.Effect<Response, EmqxError | Refused>

export interface EmqxRoute {
  /** The path below /api/v5. `*` stands for one segment. */
  readonly path: string
  readonly methods: Readonly<Partial<Record<"GET" | "POST" | "PUT" | "DELETE", EmqxHandler>>>
}

export const noContent = (): Response => new Response(null, { status: 204 })

/** Reads the body as JSON. */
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
