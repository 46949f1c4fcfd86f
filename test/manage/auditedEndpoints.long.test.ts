// The rules of the audit log, over all endpoints of the management API. A new endpoint is tested at once.
import { Effect } from "effect"
import { HttpServerResponse } from "effect/http"
import { afterEach, beforeEach, expect, it } from "vitest"
import { declarationOf } from "../../src/manage/endpoint.ts"
import { Refused } from "../../src/manage/errors.ts"
import { ctlPrincipal } from "../../src/manage/Principal.ts"
import { loadDefinition, resourcesOf } from "../../src/manage/resources.ts"
import { changedNothing, logChange } from "../../src/manage/server/Handlers.ts"
import { webHandler } from "../../src/manage/server/webHandler.ts"
import { exampleRequest } from "../../src/manage/web/docsPage.ts"
import { adminCall } from "../support/adminCall.ts"
import { fromToml } from "../support/fromToml.ts"
import { type HttpBroker, startHttpBroker } from "../support/httpBroker.ts"
import { features } from "../../src/app/features.ts"

const { api: Api } = await loadDefinition(features)

let broker: HttpBroker
let requests
beforeEach(async () => {
  broker = await startHttpBroker(fromToml(""))
  const { components, paths } = await (await fetch(`${broker.url}/openapi.json`)).json()
  requests = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => {
      const [group, name] = operation.operationId.split(".")
      const { summary, unaudited } = declarationOf(Api.groups[group].endpoints[name])
      const request = exampleRequest(method, path, operation, components.schemas)
      return { ...request, id: operation.operationId, summary, isChange: method !== "get" && unaudited === undefined }
    })
  )
})
afterEach(() => broker.stop())

const entries = async () => (await adminCall(broker, "GET", "/api/v1/log/audit")).body.entries

/** Returns the result of `run`, and the entries that it has added, the oldest first. */
const withEntries = async (run) => {
  const before = (await entries()).length
  const result = await run()
  return [result, (await entries()).toReversed().slice(before)]
}

/** Sends all requests to a server in which `handler` responds to each endpoint. */
const entriesWith = async (handler, principal = ctlPrincipal) => {
  const serve = await webHandler(
    broker.broker,
    resourcesOf(features).map(({ loadGroup }) => ({
      loadGroup,
      loadHandlers: async () => {
        const names = Object.keys((await loadGroup()).endpoints)
        return { handlers: () => Object.fromEntries(names.map((name) => [name, () => handler])) }
      }
    }))
  )
  const [, added] = await withEntries(async () => {
    for (const { body, method, path } of requests) {
      // An error that the endpoint does not declare is a defect.
      await serve(new Request(`http://localhost${path}`, { method, body, headers: json }), principal).catch(() => {})
    }
  })
  return added
}

const json = { "content-type": "application/json" }
const done = Effect.succeed(HttpServerResponse.empty())
const actionsOf = (added) => added.map(({ action }) => action)

it("a handler that forgets its entry gets one, with the names of the path and without the body", async () => {
  const summaries = requests.filter(({ isChange }) => isChange).map(({ summary }) => summary)
  expect(summaries.length).toBeGreaterThan(50)
  const added = await entriesWith(done)
  expect(actionsOf(added)).toEqual(summaries)
  const { summary } = requests.find(({ id }) => id === "users.password")
  expect(Object.keys(added.find(({ action }) => action === summary).fields)).toEqual(["name"])
  expect(actionsOf(await entriesWith(new Refused({ message: "", code: "not_on_disk" })))).toEqual(summaries)
})

it("a refusal, a dry run and a viewer get no entry, and a handler's own entry is the only one", async () => {
  expect(await entriesWith(new Refused({ message: "" }))).toEqual([])
  expect(await entriesWith(Effect.andThen(changedNothing, done))).toEqual([])
  expect(await entriesWith(done, { ...ctlPrincipal, role: "viewer" })).toEqual([])
  const fields = { name: "a", new_password: "b", secret: "c", token: "d" }
  const added = await entriesWith(Effect.andThen(logChange(broker.broker, "own", fields), done))
  expect(added.map(({ action, fields }) => [action, fields])).toEqual(requests.map(() => ["own", { name: "a" }]))
})

it("only these endpoints are exempt", () => {
  expect(requests.filter(({ isChange, method }) => method !== "GET" && !isChange).map(({ id }) => id).sort()).toEqual([
    "backups.end",
    "backups.step",
    "cluster.kept",
    "cluster.planLeave",
    "messages.publish",
    "node.previewReload",
    "payloads.trial",
    "receipts.publish",
    "requests.send",
    "rules.previewReload",
    "trials.rule",
    "trials.table"
  ])
})

it("no secret of a request or a response reaches the audit log, and no dry run does", async () => {
  const secrets = ["a-secret-of-the-test"]
  const [secret] = secrets
  const keep = (name, value) =>
    void (/password|secret|private/.test(name) && typeof value === "string" && secrets.push(value))
  const send = async ({ body, method, path }) => {
    const headers = { ...broker.as.administrator, ...json }
    const response = await fetch(`${broker.url}${path}`, { method, headers, ...body && { body: JSON.stringify(body) } })
    JSON.parse(await response.text() || "{}", keep)
    return response.ok
  }
  for (const { body, id, method, path } of requests.filter(({ method }) => method !== "GET")) {
    const withSecrets = body && JSON.parse(body, (name, value) => /password|secret/.test(name) ? secret : value)
    const [, added] = await withEntries(() => send({ method, path, body: withSecrets }))
    // The examples of these find nothing to change.
    if (
      [
        "config.change",
        "delayed.cancelAll",
        "retained.removeAll",
        "sessions.assign",
        "sessions.endAll",
        "store.acceptLosses"
      ].includes(id)
    ) {
      expect(added, id).toEqual([])
    }
  }
  for (
    const [method, path, body] of [
      ["PUT", "users/ann/password", { password: secret }],
      ["POST", "users/ann/password/generate"],
      ["POST", "keys", { name: "other" }],
      ["POST", "accounts", { name: "other", password: secret }],
      ["PUT", "accounts/other/password", { password: secret }],
      ["PATCH", "config", { set: { "auth_jwt.secret": secret } }]
    ]
  ) {
    const [isDone, added] = await withEntries(() => send({ method, path: `/api/v1/${path}`, body }))
    expect([isDone, added.length], path).toEqual([true, 1])
  }
  expect(secrets.length).toBeGreaterThan(2)
  const log = JSON.stringify(await entries())
  expect(secrets.filter((one) => log.includes(one))).toEqual([])
})
