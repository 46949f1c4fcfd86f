// Asks /api/v1 on behalf of a principal of /api/v5. Endpoints use it if their response concerns all nodes of a cluster.
import { Effect } from "effect"
import type { ApiHandler, Principal } from "../../../manage/Principal.ts"
import { missingHeader, nodeHeader } from "../../../manage/server/jointResponse.ts"
import { EmqxError } from "./EmqxRoute.ts"

export interface ApiReply<A> {
  readonly body: A
  /** The node that has the client of the request. Undefined if the node is in no cluster. */
  readonly node: string | undefined
  /** Headers for the /api/v5 response. They name the nodes that did not respond. */
  readonly missing: Readonly<Record<string, string>>
}

export type AskApi = <A>(principal: Principal, method: string, path: string) => Effect.Effect<ApiReply<A>, EmqxError>

/** `A` is the response that the definition of /api/v1 gives for this path. */
export const askApi = (api: ApiHandler): AskApi => <A>(principal: Principal, method: string, path: string) =>
  Effect.gen(function* () {
    const response = yield* Effect.promise(() =>
      api(new Request(`http://localhost/api/v1${path}`, { method }), principal)
    )
    const text = yield* Effect.promise(() => response.text())
    const body: unknown = text === "" ? undefined : JSON.parse(text)
    if (!response.ok) {
      const message = String(Object(body).message ?? `The status is ${response.status}.`)
      return yield* new EmqxError({
        status: response.status,
        code: codes.get(response.status) ?? "BAD_REQUEST",
        message
      })
    }
    const missing = response.headers.get(missingHeader)
    return {
      body: body as A,
      node: response.headers.get(nodeHeader) ?? undefined,
      missing: missing === null ? {} : { [missingHeader]: missing }
    }
  })

const codes: ReadonlyMap<number, string> = new Map([[404, "NOT_FOUND"], [503, "SERVICE_UNAVAILABLE"]])
