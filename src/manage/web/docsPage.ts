// Responds to /openapi.json and /docs: the description of the management API for programs and for people. Both need no
// credentials, because they are the same for every broker of this version.
import type { NodeApi } from "../server/NodeApi.ts"
import { Html, html, htmlPage } from "./htmlPage.ts"
import { type ApiDocument, type JsonSchema, openApi, type Operation } from "./openApi.ts"
import { isKnownHost, type PageRules } from "./pageGuard.ts"
import { errorResponse } from "./responses.ts"
import type { SitePart, SiteRequest } from "./SiteRequest.ts"

/** `rules` returns the settings in force. */
export const docsPart = (api: NodeApi, rules: () => PageRules): SitePart => {
  let made: Promise<ApiDocument> | undefined
  return (asked) => {
    const { pathname } = asked.url
    if (pathname !== "/openapi.json" && pathname !== "/docs") return undefined
    const { method } = asked.request
    if (method !== "GET" && method !== "HEAD") {
      return Promise.resolve(errorResponse(405, "MethodNotAllowed", `${pathname} only allows GET.`, { allow: "GET" }))
    }
    if (!isKnownHost(asked.request, rules())) return Promise.resolve(unknownHost())
    return (made ??= api.definition().then(openApi)).then((document) =>
      pathname === "/docs" ? docsPage(document, addressOf(asked)) : Response.json(document)
    )
  }
}

export const unknownHost = (): Response =>
  errorResponse(403, "Forbidden", "The broker does not know this host name. Add it to the setting http.hosts.")

/** The address under which the reader sees the broker. Behind a proxy, the scheme may differ. */
const addressOf = ({ remote, request }: SiteRequest): string =>
  `${remote.isEncrypted ? "https" : "http"}://${request.headers.get("host") ?? "127.0.0.1:18083"}${remote.prefix}`

const docsPage = (document: ApiDocument, address: string): Response => {
  const operations = Object.entries(document.paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => ({ method, path, operation }))
  )
  const { schemas } = document.components
  const groups = document.tags.map(({ description = "", name, "x-displayName": title }) =>
    html`<h2 id="${name}">${title}</h2>
<p>${description}</p>
${
      operations.filter(({ operation }) => operation.tags[0] === name).map(({ method, operation, path }) =>
        operationPart(method, path, operation, { address, schemas })
      )
    }`
  )
  return htmlPage(
    "emqttd API",
    html`<h1>emqttd API</h1>
<p class="quiet">Version ${document.info.version}. For programs: <a href="openapi.json">openapi.json</a> (OpenAPI ${document.openapi}).</p>
${document.info.description.split("\n\n").map((paragraph) => html`<p>${paragraph}</p>`)}
<nav>${
      document.tags.map(({ name, "x-displayName": title }) =>
        html`
          <a href="#${name}">${title}</a>
        `
      )
    }</nav>
${groups}`,
    { headers: { "cache-control": "no-cache" } }
  )
}

const operationPart = (
  method: string,
  path: string,
  operation: Operation,
  { address, schemas }: { readonly address: string; readonly schemas: Schemas }
): Html => {
  const { description = "", operationId, parameters, requestBody, responses, summary = "" } = operation
  const body = fieldsOf(requestBody?.content["application/json"]?.schema, schemas)
  const fields = [
    ...parameters.map(({ in: location, name, required, schema }) => fieldRow(name, location, required, schema)),
    ...Object.entries(body.properties ?? {}).map(([name, schema]) =>
      fieldRow(name, "body", body.required?.includes(name) === true, schema)
    )
  ]
  return html`<h3 id="${operationId}">${summary}</h3>
<p><code><strong>${method.toUpperCase()}</strong> ${path}</code></p>
${description.split("\n\n").map((paragraph) => html`<p>${paragraph}</p>`)}
${fields.length === 0 ? "" : html`<table><tr><th>Field</th><th>In</th><th>Value</th></tr>${fields}</table>`}
<pre>${curlCommand(address, operation, exampleRequest(method, path, operation, schemas))}</pre>
<table><tr><th>Status</th><th>Response</th></tr>
${Object.entries(responses).map(([status, response]) => responseRow(status, response, schemas))}</table>`
}

const fieldRow = (name: string, location: string, isRequired: boolean, schema: JsonSchema): Html =>
  html`
    <tr>
      <td><code>${name}</code></td>
      <td>${location}</td>
      <td>${valueText(schema)}${isRequired ? "" : ", optional"}</td>
    </tr>
  `

const responseRow = (
  status: string,
  { content, description }: Operation["responses"][string],
  schemas: Schemas
): Html => {
  const [type, media] = Object.entries(content ?? {})[0] ?? []
  const isError = Number(status) >= 400
  const example = type === "application/json" && media !== undefined && !isError
    ? html`
      <details>
        <summary>Example</summary>
        <pre>${JSON.stringify(exampleOf(media.schema, schemas), null, 2)}</pre>
      </details>
    `
    : ""
  const text = description === "<No Content>" ? "Done, without a body" : description
  return html`
    <tr>
      <td>${status}</td>
      <td>${text}${type === undefined || type === "application/json" ? "" : `: ${type}`}${example}</td>
    </tr>
  `
}

/** Returns the schema that names the fields. If a body may have several forms, the first one counts. */
const fieldsOf = (schema: JsonSchema | undefined, schemas: Schemas): JsonSchema => {
  const [first] = schema?.anyOf ?? []
  if (first !== undefined) return fieldsOf(first, schemas)
  if (schema?.$ref === undefined) return schema ?? {}
  return schemas[schema.$ref.slice(schema.$ref.lastIndexOf("/") + 1)] ?? {}
}

/** Says in words which values fit. */
const valueText = ({ $ref, anyOf, enum: choices, items, type }: JsonSchema): string => {
  if (choices !== undefined) return choices.map((choice) => JSON.stringify(choice)).join(" or ")
  if (anyOf !== undefined) return [...new Set(anyOf.map(valueText))].join(" or ")
  if (type === "array") return `list: ${items === undefined ? "any value" : valueText(items)}`
  if (type === "boolean") return "true or false"
  if (type === "string") return "text"
  return type ?? ($ref === undefined ? "any value" : "object")
}

const curlCommand = (address: string, operation: Operation, request: ReturnType<typeof exampleRequest>): string => {
  const { body, method, path } = request
  const credentials = operation.security.some((scheme) => "api_key" in scheme) ? "KEY:SECRET" : "USER:PASSWORD"
  return [
    `curl -u ${credentials}`,
    ...(method === "GET" ? [] : [`-X ${method}`]),
    ...(body === undefined ? [] : ["-H 'content-type: application/json'", `-d ${quoted(body)}`]),
    quoted(`${address}${path}`)
  ].join(" ")
}

/** Quotes an argument for the shell. */
const quoted = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`

type Schemas = Readonly<Record<string, JsonSchema>>

/** This limit ends the recursion in schemas that contain themselves. */
const deepest = 6

/** Returns a value that fits the schema, with all required fields. `name` is the name of the field. */
const exampleOf = (schema: JsonSchema, schemas: Schemas, name = "name", depth = 0): unknown => {
  const { $ref, anyOf, enum: choices, items, prefixItems, properties = {}, required = [], type } = schema
  if ($ref !== undefined) {
    const target = schemas[$ref.slice($ref.lastIndexOf("/") + 1)]
    return target === undefined || depth > deepest ? {} : exampleOf(target, schemas, name, depth + 1)
  }
  if (schema.examples !== undefined) return schema.examples[0]
  if (choices !== undefined) return choices[0]
  if (anyOf !== undefined) return anyOf[0] === undefined ? null : exampleOf(anyOf[0], schemas, name, depth + 1)
  switch (type) {
    case "string":
      return `example-${name.replaceAll("_", "-")}`
    case "integer":
    case "number":
      return Math.max(1, schema.minimum ?? 1)
    case "boolean":
      return false
    case "null":
      return null
    case "array":
      if (prefixItems !== undefined) return prefixItems.map((one) => exampleOf(one, schemas, name, depth + 1))
      return items === undefined || depth > deepest ? [] : [exampleOf(items, schemas, name, depth + 1)]
    default:
      return Object.fromEntries(
        Object.entries(properties)
          .filter(([field]) => required.includes(field))
          .map(([field, inner]) => [field, exampleOf(inner, schemas, field, depth + 1)])
      )
  }
}

/**
 * Makes requests that fit the schemas of the OpenAPI document: for the examples in /docs, and for the tests that try
 * every operation. The values name nothing that exists, so a request with them disturbs no client.
 */
export const exampleRequest = (method: string, path: string, operation: Operation, schemas: Schemas) => {
  const query = new URLSearchParams()
  let filled = path
  for (const { example, in: location, name, required, schema } of operation.parameters) {
    const value = example ?? String(exampleOf(schema, schemas, name))
    if (location === "path") filled = filled.replace(`{${name}}`, encodeURIComponent(value))
    if (location === "query" && (required || example !== undefined)) query.set(name, value)
  }
  const body = operation.requestBody?.content["application/json"]
  return {
    method: method.toUpperCase(),
    path: query.size === 0 ? filled : `${filled}?${query}`,
    ...(body === undefined ? {} : { body: JSON.stringify(exampleOf(body.schema, schemas)) })
  }
}
