// Asks /api/v1 on behalf of a principal of /api/v5. Endpoints use it if their answer concerns all nodes of a cluster.
import { Effect } from "effect"
import type { ApiHandler, Principal } from "../../manage/Principal.ts"
import { missingHeader, nodeHeader } from "../../manage/server/jointAnswer.ts"
import { EmqxError } from "./EmqxError.ts"

export interface ApiReply<A> {
  readonly body: A
  /** The node that has the client of the request. Undefined if the node is in no cluster. */
  readonly node: string | undefined
  /** Headers for the /api/v5 answer. They name the nodes that did not answer. */
  readonly missing: Readonly<Record<string, string>>
}

export type AskApi = <A>(principal: Principal, method: string, path: string) => Effect.Effect<ApiReply<A>, EmqxError>

/** `A` is the answer that the definition of /api/v1 gives for this path. */
export const askApi = (api: ApiHandler): AskApi => <A>(principal: Principal, method: string, path: string) =>
  Effect.gen(function* () {
    const answer = yield* Effect.promise(() =>
      api(new Request(`http://localhost/api/v1${path}`, { method }), principal)
    )
    const text = yield* Effect.promise(() => answer.text())
    const body: unknown = text === "" ? undefined : JSON.parse(text)
    if (!answer.ok) {
      const message = String(Object(body).message ?? `The status is ${answer.status}.`)
      return yield* new EmqxError({ status: answer.status, code: codes.get(answer.status) ?? "BAD_REQUEST", message })
    }
    const missing = answer.headers.get(missingHeader)
    return {
      body: body as A,
      node: answer.headers.get(nodeHeader) ?? undefined,
      missing: missing === null ? {} : { [missingHeader]: missing }
    }
  })

const codes: ReadonlyMap<number, string> = new Map([[404, "NOT_FOUND"], [503, "SERVICE_UNAVAILABLE"]])
