// Wrong requests to the management API: each gets an error that names the cause, in one form, and changes nothing.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { exampleRequest } from "../../src/manage/web/docsPage.ts"
import { adminCall } from "../support/adminCall.ts"
import { type HttpBroker, startHttpBroker } from "../support/httpBroker.ts"

describe("a wrong request", () => {
  let broker: HttpBroker
  beforeAll(async () => {
    broker = await startHttpBroker()
  })
  afterAll(() => broker.stop())

  const send = async (method: string, path: string, body?: string, type = "application/json") => {
    const response = await fetch(`${broker.url}${path}`, {
      method,
      headers: { ...broker.as.administrator, ...(body === undefined ? {} : { "content-type": type }) },
      body
    })
    const { _tag, message } = await response.json()
    return [response.status, _tag, message]
  }

  const wrong: ReadonlyArray<readonly [string, Parameters<typeof send>, number, string]> = [
    [
      "a body that is no JSON",
      ["POST", "/api/v1/users", `{"name": "x",`],
      400,
      "the body is not valid JSON: expected a name in double quotes at character 14"
    ],
    ["an empty body", ["POST", "/api/v1/users"], 400, "the body is empty. It must be JSON."],
    ["a missing field", ["POST", "/api/v1/users", `{"name":"x"}`], 400, "the field password is missing"],
    [
      "a wrong type",
      ["POST", "/api/v1/users", `{"name":7,"password":"y"}`],
      400,
      "the field name is 7. Expected string."
    ],
    [
      "an unknown field",
      ["POST", "/api/v1/users", `{"name":"x","password":"y","supruser":true}`],
      400,
      "there is no field supruser in this request. /docs lists all of them."
    ],
    [
      "a body nested too deep",
      ["POST", "/api/v1/rules", `{"rule":{"x":${"[".repeat(9_999)}${"]".repeat(9_999)}}}`],
      400,
      "the body is nested too deep: more than 32 levels"
    ],
    [
      "a wrong parameter",
      ["GET", "/api/v1/tree?limit=many"],
      400,
      `the parameter limit is "many". Expected a finite number.`
    ],
    [
      "an unknown parameter",
      ["GET", "/api/v1/tree?limt=3"],
      400,
      "there is no parameter limt in this request. /docs lists all of them."
    ],
    [
      "an unknown path",
      ["GET", "/api/v1/nothing"],
      404,
      "there is nothing at /api/v1/nothing. /docs lists all requests."
    ],
    ["a wrong method", ["GET", "/api/v1/reload"], 405, "/api/v1/reload does not respond to GET, only POST"]
  ]
  for (const [name, request, status, message] of wrong) {
    it(`${name}: ${status}`, async () => {
      const [givenStatus, tag, givenMessage] = await send(...request)
      assert.deepStrictEqual([givenStatus, givenMessage], [status, message])
      assert.match(tag, /^\w+$/)
    })
  }

  it("a body without the type that curl needs is read as JSON", async () => {
    const body = `{"name":"x"}`
    const [status, , message] = await send("POST", "/api/v1/users", body, "application/x-www-form-urlencoded")
    assert.deepStrictEqual([status, message], [400, "the field password is missing"])
  })

  it("a text instead of JSON: 415, with the header that is missing", async () => {
    const [status, , message] = await send("POST", "/api/v1/users", "name=x", "text/plain")
    assert.strictEqual(status, 415)
    assert.include(message, "-H 'content-type: application/json'")
  })

  it("leaves everything as it was", async () => {
    const { body } = await adminCall(broker, "GET", "/api/v1/users/")
    assert.deepStrictEqual(body.users.map(({ name }: { name: string }) => name), ["ann"])
  })

  it("never shows a password", async () => {
    const [, , message] = await send("POST", "/api/v1/users", `{"name":"x","password":["hunter2"]}`)
    assert.strictEqual(message, "the field password is wrong. Expected string.")
  })

  it("is refused by every operation", async () => {
    const { components, paths } = await (await fetch(`${broker.url}/openapi.json`)).json()
    for (const [path, methods] of Object.entries<object>(paths)) {
      for (const [method, operation] of Object.entries(methods)) {
        const example = exampleRequest(method, path, operation, components.schemas)
        const separator = example.path.includes("?") ? "&" : "?"
        const [status, , message] = await send(example.method, `${example.path}${separator}no_such=1`, example.body)
        assert.strictEqual(status, 400, operation.operationId)
        assert.include(message, "no_such", operation.operationId)
        if (example.body === undefined) continue
        assert.strictEqual((await send(example.method, example.path, "{"))[0], 400, operation.operationId)
      }
    }
  })

  it("over the socket, unknown fields and parameters are refused too", async () => {
    const user = { name: "ben", password: "x" }
    for (const [query, sent] of [["?tenent=acme", user], ["", { ...user, tenent: "acme" }]]) {
      const { body, status } = await adminCall(broker, "POST", `/api/v1/users/${query}`, sent)
      assert.deepStrictEqual([status, body._tag], [400, "Invalid"])
      assert.include(body.message, "tenent")
    }
    assert.strictEqual((await adminCall(broker, "POST", "/api/v1/users/", user)).status, 204)
  })
})
