// A path below /api/v5 and what its methods do. emqxPart.ts has checked the principal's role before.
import { Effect, Schema } from "effect"
import type { HttpRemote } from "../../http/HttpServer.ts"
import type { Refused } from "../../manage/faults.ts"
import type { Principal } from "../../manage/Principal.ts"
import { BodyFault, readJsonBody } from "../../manage/server/readJsonBody.ts"
import { badRequest, type EmqxFault } from "./EmqxFault.ts"

export interface EmqxRequest {
  readonly request: Request
  readonly remote: HttpRemote
  readonly query: URLSearchParams
  /** The decoded texts in place of each `*` of the path. */
  readonly names: ReadonlyArray<string>
  readonly principal: Principal
}

export type EmqxHandler = (asked: EmqxRequest) => Effect.Effect<Response, EmqxFault | Refused>

export interface EmqxRoute {
  /** The path below /api/v5. `*` stands for one segment. */
  readonly path: string
  readonly methods: Readonly<Partial<Record<"GET" | "POST" | "PUT" | "DELETE", EmqxHandler>>>
}

export const noContent = (): Response => new Response(null, { status: 204 })

/** Reads the body as JSON. */
export const readBody = <A>(request: Request, schema: Schema.Codec<A, unknown>): Effect.Effect<A, EmqxFault> =>
  Effect.flatMap(
    Effect.promise(() => readJsonBody(request)),
    (value) => value instanceof BodyFault ? badRequest(value.message) : decodeAs(schema, value)
  )

const longestMessage = 1_000

/** The error says in one line which field is wrong. */
export const decodeAs = <A>(schema: Schema.Codec<A, unknown>, value: unknown): Effect.Effect<A, EmqxFault> =>
  Effect.mapError(
    Schema.decodeUnknownEffect(schema)(value),
    ({ message }) => badRequest(message.slice(0, longestMessage).split("\n").map((line) => line.trim()).join(" "))
  )
