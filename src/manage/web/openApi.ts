// Makes the OpenAPI document of the management API from its one definition in manage/Api.ts. /openapi.json sends it,
// and docsPage.ts shows it to people.
// Nothing in the document is secret or belongs to this node, because it needs no credentials.
import { Context, Option, Record, SchemaAST } from "effect"
import { HttpApi, type HttpApiEndpoint, OpenApi } from "effect/http-api"
import packageJson from "../../../package.json" with { type: "json" }
import type { ApiDefinition } from "../Api.ts"
import { declarationOf, rolesFor } from "../endpoint.ts"
import type { PrincipalRole } from "../Principal.ts"

/** A JSON schema, as far as this document uses it. */
export interface JsonSchema {
  readonly $ref?: string
  readonly type?: string
  readonly enum?: ReadonlyArray<unknown>
  readonly anyOf?: ReadonlyArray<JsonSchema>
  readonly items?: JsonSchema
  readonly prefixItems?: ReadonlyArray<JsonSchema>
  readonly properties?: Readonly<Record<string, JsonSchema>>
  readonly required?: ReadonlyArray<string>
  readonly examples?: ReadonlyArray<unknown>
  readonly minimum?: number
  readonly minLength?: number
  readonly minItems?: number
  readonly description?: string
}

type Content = Readonly<Record<string, { readonly schema: JsonSchema }>>

export interface Parameter {
  readonly name: string
  readonly in: string
  readonly required: boolean
  readonly schema: JsonSchema
  /** Optional parameters with an example belong in a first request. */
  readonly example?: string
}

export interface Operation {
  readonly operationId: string
  readonly tags: ReadonlyArray<string>
  readonly summary?: string
  readonly description?: string
  readonly parameters: ReadonlyArray<Parameter>
  readonly requestBody?: { readonly content: Content }
  readonly responses: Readonly<Record<string, { readonly description: string; readonly content?: Content }>>
  readonly security: ReadonlyArray<Readonly<Record<string, ReadonlyArray<string>>>>
  readonly "x-emqttd-roles": ReadonlyArray<PrincipalRole>
  /** How the endpoint is scoped. Without this field it is closed to tenants. */
  readonly "x-emqttd-tenants"?: string
}

export interface ApiDocument {
  readonly openapi: string
  readonly info: { readonly title: string; readonly version: string; readonly description: string }
  readonly tags: ReadonlyArray<{
    readonly name: string
    readonly description?: string
    /** A title for people. */
    readonly "x-displayName": string
  }>
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
  readonly components: {
    readonly schemas: Readonly<Record<string, JsonSchema>>
    readonly securitySchemes?: Readonly<Record<string, object>>
  }
}

const introduction = `The management API of emqttd, which "emqttd ctl" uses too.

Every request needs credentials by Basic authentication: an API key ("emqttd ctl keys add NAME" makes one), or the name and password of an MQTT user. With single sign-on, an access token of the provider works as Bearer. Each operation names the roles that may use it.

In a cluster, one node responds for all. Add the parameter node=NAME to ask one of them.

Bodies are JSON. Times are milliseconds since 1970. Errors have the form {"_tag": "NotFound", "message": "…"}: programs read the status and _tag, and people read the message. Later versions add fields to responses, so ignore fields that you do not know.`

const securitySchemes = {
  api_key: {
    type: "http",
    scheme: "basic",
    description: "The name and the secret of an API key. Its role is administrator, viewer or publisher."
  },
  access_token: {
    type: "http",
    scheme: "bearer",
    description: "An access token of the provider of [sso]. Its groups make it an administrator or a viewer."
  },
  mqtt_user: {
    type: "http",
    scheme: "basic",
    description: "The name and the password of an MQTT user. Its access rules decide what it may do."
  }
}

const failure = (description: string, tag: string) => ({
  description,
  content: {
    "application/json": {
      schema: {
        type: "object",
        properties: { _tag: { type: "string", enum: [tag] }, message: { type: "string" } },
        required: ["_tag", "message"]
      }
    }
  }
})

export const openApi = ({ api }: ApiDefinition): ApiDocument => {
  const endpoints = new Map<string, HttpApiEndpoint.Top>()
  const titles = new Map<string, string>()
  HttpApi.reflect(api, {
    onGroup: ({ group }) => {
      const title = Option.getOrElse(Context.getOption(group.annotations, OpenApi.Summary), () => group.identifier)
      titles.set(group.identifier, title)
    },
    onEndpoint: ({ endpoint, group }) => void endpoints.set(`${group.identifier}.${endpoint.identifier}`, endpoint)
  })
  const document = tidy(OpenApi.fromApi(api)) as ApiDocument
  const paths = Record.map(document.paths, (operations) =>
    Record.map(operations, (operation) => {
      const endpoint = endpoints.get(operation.operationId)
      return endpoint === undefined ? operation : completed(operation, endpoint)
    }))
  return {
    ...document,
    tags: document.tags.map((tag) => ({ ...tag, "x-displayName": titles.get(tag.name) ?? tag.name })),
    info: { title: "emqttd", version: packageJson.version, description: introduction },
    paths,
    components: { schemas: Record.mapKeys(document.components.schemas, withoutSuffix), securitySchemes }
  }
}

/** Adds what the definition of the API says about roles, and the types of parameters. */
const completed = (operation: Operation, endpoint: HttpApiEndpoint.Top): Operation => {
  const roles = rolesFor(endpoint)
  const examples = declarationOf(endpoint).exampleQuery ?? {}
  const { forTenants, waits } = declarationOf(endpoint)
  const duration = waits === undefined ? "" : ` It may take ${waits.seconds} s.`
  const tenants = forTenants === undefined ? "" : ` Open to tenants. ${forTenants}`
  const keyRoles = roles.filter((role) => role !== "user")
  const allowed = [
    ...(keyRoles.length > 0 ? [`API keys with the role ${keyRoles.join(" or ")}`] : []),
    ...(declarationOf(endpoint).showsPayloads ? ["viewers if http.viewer_payloads is true"] : []),
    ...(roles.includes("user") ? ["MQTT users"] : [])
  ]
  return {
    ...operation,
    description: `${operation.description ?? ""}${duration}\n\nFor ${allowed.join(" and for ")}.${tenants}`.trim(),
    parameters: operation.parameters.map((parameter) => {
      const example = parameter.in === "query" ? examples[parameter.name] : undefined
      return {
        ...parameter,
        ...(isNumeric(typeOf(endpoint, parameter)) ? { schema: { type: "number" } } : {}),
        ...(example === undefined ? {} : { example })
      }
    }),
    security: [
      ...(keyRoles.length > 0 ? [{ api_key: [] }] : []),
      ...(keyRoles.some((role) => role !== "publisher") ? [{ access_token: [] }] : []),
      ...(roles.includes("user") ? [{ mqtt_user: [] }] : [])
    ],
    responses: { ...operation.responses, 401: failure("The credentials are missing or wrong", "Unauthorized") },
    "x-emqttd-roles": roles,
    ...forTenants !== undefined && { "x-emqttd-tenants": forTenants }
  }
}

/** Numbers in paths and queries are text for Effect, but numbers for HTTP clients. */
const typeOf = (endpoint: HttpApiEndpoint.Top, { in: location, name }: Parameter): SchemaAST.AST | undefined => {
  const ast = (location === "path" ? endpoint.params : endpoint.query)?.ast
  if (ast === undefined || !SchemaAST.isObjects(ast)) return undefined
  return ast.propertySignatures.find((property) => property.name === name)?.type
}

const isNumeric = (ast: SchemaAST.AST | undefined): boolean =>
  ast !== undefined && (SchemaAST.isNumber(ast) || (SchemaAST.isUnion(ast) && ast.types.some(isNumeric)))

/**
 * Shortens the schemas. Also allows extra fields in responses, because later versions may add some. The limits of safe
 * integers say nothing to a reader.
 */
const tidy = (value: unknown, isRequest = false): unknown => {
  if (Array.isArray(value)) return value.map((one) => tidy(one, isRequest))
  if (typeof value !== "object" || value === null) return value
  return Object.fromEntries(
    Object.entries(value).flatMap(([name, inner]) => {
      if (name === "additionalProperties" && inner === false && !isRequest) return []
      if ((name === "minimum" || name === "maximum") && Math.abs(inner) === Number.MAX_SAFE_INTEGER) return []
      if (name === "$ref") return [[name, withoutSuffix(inner)]]
      return [[name, tidy(inner, isRequest || name === "requestBody")]]
    })
  )
}

/** Effect names the schemas of errors "NotFoundEncoded". */
const withoutSuffix = (name: string): string => name.replace(/(?<=\w)Encoded$/, "")
