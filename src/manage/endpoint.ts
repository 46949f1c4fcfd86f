// Declares the endpoints of the management API. The file api.ts of each resource uses `group` and `declared`.
// A group takes only declared endpoints, so each of them says how the responses of several nodes combine.
// A fixed path wins over one with a parameter: beside `GET /:topic`, a new `GET /count` would hide the topic "count".
import { Context, Schema } from "effect"
import type { NonEmptyReadonlyArray } from "effect/Array"
import { type HttpApiEndpoint, HttpApiGroup, HttpApiSchema, OpenApi } from "effect/http-api"
import { alone, type Combining } from "./combining.ts"
import { NotFound, Refused } from "./errors.ts"
import { type PrincipalRole, rolesOfMethod } from "./Principal.ts"
import { type TimeLimits, timeLimits, type Wait } from "./timeLimits.ts"

/** /openapi.json and /docs show these texts. */
interface About {
  /** For an endpoint, it begins with a verb and has no full stop. */
  readonly summary: string
  /** Whole sentences: what the request changes, and what an HTTP client has to know. */
  readonly description: string
}

/** `A` is the response of the endpoint. */
export interface Declaration<A> extends About {
  readonly combining: Combining<A>
  /** `emqttd ctl` asks one worker, which asks all members. Most other requests of ctl cover only the local node. */
  readonly isListOfCluster?: true
  /**
   * Declare it if the handler waits for a remote service, or takes long for another reason. With the parameter `wait`
   * above 0, such a request is parked (server/parkRequest.ts).
   */
  readonly waits?: Wait
  /** By default viewers may use a GET, and administrators every method. */
  readonly roles?: ReadonlyArray<PrincipalRole>
  /**
   * Opens the endpoint to the principals of tenants, and says in a sentence what they get. The handler has to keep to
   * its `Scope`. Without this field they get 403.
   */
  readonly forTenants?: string
  /** The response contains payloads, so viewers get it only with `http.viewer_payloads`. */
  readonly showsPayloads?: true
  /** The reason why the endpoint has no entry in the audit log. Otherwise each method but GET has one. */
  readonly unaudited?: string
  /** Values for optional parameters, if a request without them makes no sense. */
  readonly exampleQuery?: Readonly<Record<string, string>>
}

/** Only a page of a long list can use `mergedPages`. */
type PageCheck<A> = [A] extends [{ readonly total: number; readonly next?: unknown }] ? unknown
  : { readonly combining: { readonly _tag: Exclude<Combining<A>["_tag"], "Pages"> } }

type ResponseOf<E extends HttpApiEndpoint.Constraint> = E["~Success"]["Type"]

interface Declared<E> {
  readonly endpoint: E
}

const Annotation = Context.Reference<object>("emqttd/manage/Declaration", {
  defaultValue: () => ({ combining: alone })
})

/** The last step of each endpoint: `HttpApiEndpoint.get(…).pipe(declared({ … }))`. */
export const declared =
  <E extends HttpApiEndpoint.Constraint>(declaration: NoInfer<Declaration<ResponseOf<E>> & PageCheck<ResponseOf<E>>>) =>
  (request: E & { readonly annotateMerge: (annotations: Context.Context<never>) => NoInfer<E> }): Declared<E> => ({
    endpoint: request.annotateMerge(Context.add(described(declaration), Annotation, declaration))
  })

/** The responses to a request that changes or removes one thing. */
export const changeOfOne = { success: HttpApiSchema.NoContent, error: [NotFound, Refused] } as const
/** The same for a path with `:name`. */
export const changeByName = { params: { name: Schema.String }, ...changeOfOne } as const

export interface ResourceApi {
  readonly group: HttpApiGroup.Constraint
}

/** The paths of the endpoints begin with `prefix`. */
export const group = <
  const Id extends string,
  const Endpoints extends NonEmptyReadonlyArray<HttpApiEndpoint.Constraint>
>(
  identifier: Id,
  { prefix, ...about }: About & { readonly prefix: `/${string}` },
  all: { readonly [Index in keyof Endpoints]: Declared<Endpoints[Index]> }
) => {
  const endpoints = all.map((one) => one.endpoint) as ReadonlyArray<HttpApiEndpoint.Constraint> as Endpoints
  return { group: HttpApiGroup.make(identifier).add(...endpoints).prefix(prefix).annotateMerge(described(about)) }
}

const described = ({ description, summary }: About) => OpenApi.annotations({ summary, description })

type Annotated = HttpApiEndpoint.Constraint & { readonly annotations: Context.Context<never> }

export const declarationOf = <E extends Annotated>({ annotations }: E) =>
  Context.get(annotations, Annotation) as Declaration<ResponseOf<E>>

export const combiningOf = <E extends Annotated>(endpoint: E): Combining<ResponseOf<E>> =>
  declarationOf(endpoint).combining

export const timeLimitsOf = (endpoint: HttpApiEndpoint.Top): TimeLimits => {
  const { combining, waits } = declarationOf(endpoint)
  return timeLimits(endpoint.method, waits, combining._tag !== "Alone" && combining._tag !== "Holder")
}

/** Returns the roles that may always use the endpoint, regardless of the settings. */
export const rolesFor = (endpoint: HttpApiEndpoint.Top): ReadonlyArray<PrincipalRole> => {
  const { roles, showsPayloads } = declarationOf(endpoint)
  return roles ?? (showsPayloads ? ["administrator"] : rolesOfMethod(endpoint.method))
}

export const isOpenToTenants = (endpoint: HttpApiEndpoint.Top): boolean =>
  declarationOf(endpoint).forTenants !== undefined
