import { createServer } from "node:http"
import type { AddressInfo, Socket } from "node:net"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { isNearby } from "../../../src/base/platform/addresses.ts"
import { runtimeName } from "../../../src/base/platform/runtimeName.ts"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Fiber, Redacted, Scope } from "effect"
import { TestClock } from "effect/testing"
import type { AuthResult, Credentials } from "../../../src/access/authentication/Authenticator.ts"
import type { AuthHttpSettings } from "../../../src/config/sections/authenticators/http.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { EventLog } from "../../../src/metrics/EventLog.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { TestServer } from "../http/TestServer.ts"
import { credentials, told } from "./tokens.ts"
import { authenticatorParts, makeAuthenticators } from "../../support/authenticatorParts.ts"

/** The authenticator of these settings, made as the broker makes it. */
const httpLink = (change: Partial<AuthHttpSettings>) =>
  Effect.gen(function* () {
    const settings: Settings = {
      ...defaultSettings,
      authentication: { ...defaultSettings.authentication, links: ["http"] },
      auth_http: { ...defaultSettings.auth_http, ...change }
    }
    const lines: Array<string> = []
    const log = new EventLog(
      (level, message, fields) => void lines.push(`${level} ${message} ${JSON.stringify(fields)}`),
      () => 0,
      1
    )
    const counters = new Counters()
    const [authenticator] = yield* Effect.provide(
      makeAuthenticators(settings, authenticatorParts({ log, counters })),
      NodeFileSystem.layer
    )
    const asking = (given: Partial<Credentials> = {}) =>
      Effect.suspend(() => {
        const result = authenticator?.check(credentials("pw", { userName: "bob", ...given })) ?? { _tag: "Ignore" }
        return Effect.isEffect(result) ? result : Effect.succeed<AuthResult>(result)
      })
    const ask = (given: Partial<Credentials> = {}) =>
      Effect.match(asking(given), { onFailure: ({ message }) => message, onSuccess: told })
    return { ask, asking, lines, counters }
  })

describe("the authenticator http", () => {
  it.effect("the original's responses: by status, and the body ignore", () =>
    Effect.gen(function* () {
      const server = yield* TestServer.start()
      const { ask } = yield* httpLink({ authReq: `${server.url}/mqtt/auth` })
      for (
        const [status, body, expected] of [
          [200, "", "Allow bob"],
          [200, "ok", "Allow bob"],
          [204, "", "Allow bob"],
          [200, "ignore", "Ignore"],
          [200, "deny", "Deny 134 http: the service denies it"],
          [200, `{"result": "deny"}`, "Deny 134 http: the service denies it"],
          [200, `\uFEFF{"result":"ignore"}`, "Ignore"],
          [200, `{"result":"allow","user_name":"Bob"}`, "Allow Bob"],
          [200, `{"result":"ok"}`, "Allow bob"],
          [200, `{"result":"error"}`, `auth_http: the service responds with the "result" error`],
          [401, `{"result":"error"}`, "Deny 134 http: the service denies it"],
          [400, "", "Deny 134 http: the service denies it"],
          [401, "", "Deny 134 http: the service denies it"],
          [403, "ignore", "Deny 134 http: the service denies it"],
          [404, "", "Deny 134 http: the service denies it"],
          [302, "", "auth_http: status 302"],
          [408, "", "auth_http: status 408"],
          [429, "", "auth_http: status 429"],
          [503, "", "auth_http: status 503"]
        ] as const
      ) {
        server.reply = () => ({ status, body })
        assert.strictEqual(yield* ask(), expected, `${status} ${body}`)
      }
      assert.deepStrictEqual(
        server.asked.map(({ body, method, url }) => `${method} ${url} ${body}`)[0],
        "POST /mqtt/auth clientid=c1&username=bob&password=pw"
      )
    }))

  it.effect("the modern response in JSON, and what is none", () =>
    Effect.gen(function* () {
      const server = yield* TestServer.start()
      const { ask, asking } = yield* httpLink({ authReq: server.url, breakerFailures: 0 })
      const reply = (body: string) => {
        server.reply = () => ({ type: "application/json; charset=utf-8", body })
      }
      for (
        const [body, expected] of [
          [`{"result":"allow"}`, "Allow bob"],
          [`{"result":"ok","data":{}}`, "Allow bob"],
          [`{"result":"error","message":"down"}`, `auth_http: the service responds with the "result" error`],
          [`{"result":"ignore","is_superuser":true}`, "Ignore"],
          [`{"result":"deny"}`, "Deny 134 http: the service denies it"],
          [`{"result":"Allow"}`, `auth_http: the JSON response has no "result" of allow, deny or ignore`],
          [`{"ok":true}`, "Allow bob"],
          ["OK", "Allow bob"],
          [`"deny"`, "Deny 134 http: the service denies it"],
          ["ignore", "Ignore"],
          [`{"result":"deny"`, "auth_http: the response is no JSON"],
          [`{"result":"allow","user_name":"Bob"}`, "Allow Bob"],
          [`{"result":"allow","user_name":""}`, `auth_http: "user_name" is no name`],
          [`{"is_superuser":true}`, `auth_http: the JSON response has no "result" of allow, deny or ignore`],
          [`{"result":"allow","is_superuser":"true"}`, `auth_http: "is_superuser" is neither true nor false`],
          [`{"result":"allow","expire_at":"never"}`, `auth_http: "expire_at" is not a number of seconds`],
          [`{"result":"allow","acl":"a/#"}`, `auth_http: "acl": expected lists of topics by action, or a list of rules`]
        ] as const
      ) {
        reply(body)
        assert.strictEqual(yield* ask(), expected, body)
      }
      reply(
        `{"result":"allow","is_superuser":true,"expire_at":99,"acl":[{"permission":"deny","action":"publish","topic":"x"}]}`
      )
      const result = yield* asking()
      assert.isTrue(result._tag === "Allow" && result.superuser && result.expiresAt === 99_000)
      assert.strictEqual(result._tag === "Allow" ? result.rules?.rules.length : 0, 1)
    }))

  it.effect("only an empty body or a known yes admits, whatever the content type is", () =>
    Effect.gen(function* () {
      const server = yield* TestServer.start()
      const formats = ["auto", "status", "go_auth"] as const
      const links = yield* Effect.forEach(
        formats,
        (responseFormat) => httpLink({ authReq: server.url, responseFormat })
      )
      // For each format: "+" admits, "-" refuses, and "?" is a failure.
      const outcomes = {
        "": "++-",
        "ok": "+++",
        "true": "++-",
        '{"Ok": true, "Error": ""}': "+++",
        '{"allow": true}': "++-",
        '{"Ok": false, "Error": "wrong password"}': "---",
        '{"allow": false}': "---",
        '{"ok": true, "OK": false}': "---",
        '{"result": "ok", "allowed": false}': "---",
        "false": "---",
        '{"ok": true, "valid": false}': "?++",
        '{"ok": true, "error": "wrong password"}': "?++",
        '{"ok": "false"}': "?+-",
        '{"error": "wrong password"}': "?+-",
        "wrong password hunter2": "?+-",
        "{}": "?+-",
        "[]": "?+-",
        '""': "?+-",
        "null": "?+-",
        "0": "?+-",
        "<html>Please log in</html>": "?+?",
        '{"ok": tr': "???"
      }
      const signOf = (said: string) => said === "Allow bob" ? "+" : said.startsWith("Deny 134") ? "-" : "?"
      for (const [body, expected] of Object.entries(outcomes)) {
        for (const type of ["application/json", "text/html"]) {
          server.reply = () => ({ type, body })
          const said = yield* Effect.forEach(links, ({ ask }) => ask())
          assert.strictEqual(said.map(signOf).join(""), expected, `${type} ${body}`)
          assert.notInclude(said.join(), "hunter2")
        }
      }
    }))

  it.effect("super_req makes a superuser only with a known yes", () =>
    Effect.gen(function* () {
      const server = yield* TestServer.start()
      const { asking } = yield* httpLink({ authReq: `${server.url}/auth`, superReq: `${server.url}/super` })
      for (
        const [body, expected] of [
          [`{"Ok": true}`, true],
          [`{"Ok": false}`, false],
          [`{"result": "allow", "is_superuser": false}`, false],
          ["<html></html>", "failure"]
        ] as const
      ) {
        server.reply = ({ url }) => url === "/super" ? { body } : {}
        const outcome = yield* Effect.match(asking(), {
          onFailure: () => "failure",
          onSuccess: (result) => result._tag === "Allow" ? result.superuser : result._tag
        })
        assert.strictEqual(outcome, expected, body)
      }
    }))

  it.effect("a service that closes a connection that was kept is asked once more, over a new one", () =>
    Effect.gen(function* () {
      const seen = new Map<Socket, number>()
      const server = createServer((request, response) => {
        request.resume().on("end", () => {
          const count = (seen.get(request.socket) ?? 0) + 1
          seen.set(request.socket, count)
          if (count > 1) request.socket.destroy()
          else response.end("ok")
        })
      })
      yield* Effect.acquireRelease(
        Effect.promise(() => new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))),
        () => Effect.sync(() => server.close())
      )
      const { ask, counters } = yield* httpLink({
        authReq: `http://127.0.0.1:${(server.address() as AddressInfo).port}`
      })
      for (let i = 0; i < 6; i++) assert.strictEqual(yield* ask(), "Allow bob")
      assert.strictEqual(counters.http_backend_failures_total, 0)
      assert.isAbove([...seen.values()].filter((count) => count > 1).length, 0, "connections were kept")
    }))

  it.effect("passwords for a service nearby do not go through HTTP_PROXY, unless the setting says so", () =>
    Effect.gen(function* () {
      const [service, proxy] = [yield* TestServer.start(), yield* TestServer.start()]
      const before = process.env["HTTP_PROXY"]
      process.env["HTTP_PROXY"] = proxy.url
      yield* Effect.addFinalizer(() =>
        Effect.sync(() => {
          if (before === undefined) delete process.env["HTTP_PROXY"]
          else process.env["HTTP_PROXY"] = before
        })
      )
      assert.strictEqual(yield* (yield* httpLink({ authReq: service.url })).ask(), "Allow bob")
      assert.deepStrictEqual([service.asked.length, proxy.asked.length], [1, 0])
      // Deno reads the variable once, before this test can set it.
      if (!runtimeName.startsWith("bun")) return
      assert.strictEqual(yield* (yield* httpLink({ authReq: service.url, proxyNearby: true })).ask(), "Allow bob")
      assert.deepStrictEqual([service.asked.length, proxy.asked.length], [1, 1])
    }))

  it("is nearby: this machine, private networks, and names that only a local network has", () => {
    const near = [
      "localhost",
      "127.0.0.1",
      "[::1]",
      "10.1.2.3",
      "172.31.0.1",
      "192.168.1.9",
      "[fd00::1]",
      "auth",
      "nas.local"
    ]
    const far = ["example.com", "172.32.0.1", "8.8.8.8", "[2001:db8::1]", "10.example.com", "local.example.org"]
    assert.deepStrictEqual([near.filter((one) => !isNearby(one)), far.filter(isNearby)], [[], []])
  })

  it.effect("super_req: its status says who is a superuser; a response that does not come lets nobody in", () =>
    Effect.gen(function* () {
      const server = yield* TestServer.start()
      const { ask, asking } = yield* httpLink({ authReq: `${server.url}/auth`, superReq: `${server.url}/super` })
      for (const [status, expected] of [[200, true], [403, false]] as const) {
        server.reply = ({ url }) => ({ status: url === "/super" ? status : 200 })
        const result = yield* asking()
        assert.isTrue(result._tag === "Allow" && result.superuser === expected)
      }
      assert.strictEqual(server.asked.at(-1)?.body, "clientid=c1&username=bob")
      server.reply = ({ url }) => ({ status: url === "/super" ? 500 : 200 })
      assert.strictEqual(yield* ask(), "auth_http: status 500")
      server.reply = ({ url }) => ({ status: url === "/super" ? 200 : 403 })
      assert.strictEqual(yield* ask(), "Deny 134 http: the service denies it")
    }))

  it.effect("super_req is asked about a user name only if something has checked it", () =>
    Effect.gen(function* () {
      const server = yield* TestServer.start()
      const { asking } = yield* httpLink({
        authReq: `${server.url}/auth`,
        authReqParams: "clientid=%c,password=%P",
        superReq: `${server.url}/super`
      })
      const root = { userName: "root" }
      for (
        const [given, result, expected] of [
          [root, "true", ""],
          [{ ...root, isNameCertified: true }, "true", "root"],
          [root, `{"result":"allow","user_name":"ann"}`, "ann"]
        ] as const
      ) {
        server.reply = ({ url }) => url === "/auth" ? { type: "application/json", body: result } : { status: 200 }
        yield* asking(given)
        assert.strictEqual(server.asked.at(-1)?.body, `clientid=c1&username=${expected}`)
      }
    }))

  it.effect("super_req gets the name that the service has responded, not the one that the client claims", () =>
    Effect.gen(function* () {
      const server = yield* TestServer.start()
      const { asking } = yield* httpLink({ authReq: `${server.url}/auth`, superReq: `${server.url}/super` })
      server.reply = ({ body, url }) =>
        url === "/auth"
          ? { type: "application/json", body: `{"result":"allow","user_name":"ann"}` }
          : { status: body.endsWith("username=root") ? 200 : 403 }
      assert.deepInclude(yield* asking({ userName: "root" }), { userName: "ann", superuser: false })
    }))

  it.effect("the pause after failures ends in time although the system clock was set back", () =>
    Effect.gen(function* () {
      const server = yield* TestServer.start()
      server.reply = () => ({ status: 500 })
      const { ask } = yield* httpLink({ authReq: server.url, breakerFailures: 1, breakerRestMillis: 10_000 })
      yield* TestClock.setTime(3_600_000)
      assert.strictEqual(yield* ask(), "auth_http: status 500")
      server.reply = () => ({})
      yield* TestClock.setTime(0)
      yield* TestClock.adjust("10 seconds")
      assert.strictEqual(yield* ask(), "Allow bob")
    }))

  it.effect("who gives neither name nor password, and values that cannot be asked about", () =>
    Effect.gen(function* () {
      const server = yield* TestServer.start()
      const { ask } = yield* httpLink({ authReq: `${server.url}/%c` })
      assert.strictEqual(yield* ask({ userName: undefined, password: undefined }), "Ignore")
      assert.strictEqual(yield* ask({ clientId: ".." }), "Deny 134 http: a name that cannot be in the path")
      assert.strictEqual(
        yield* ask({ password: new Uint8Array([0xff]) }),
        "Deny 134 http: the password is not valid text"
      )
      assert.strictEqual(server.asked.length, 0)
    }))

  it.effect("a slow service: the time limit, and no more requests at a time than the settings say", () =>
    Effect.gen(function* () {
      const server = yield* TestServer.start()
      let go = () => {}
      const after = new Promise<void>((resolve) => go = resolve)
      server.reply = () => ({ after })
      const { ask, counters } = yield* httpLink({
        authReq: server.url,
        poolSize: 4,
        maxWaiting: 6,
        timeoutMillis: 3_000
      })
      const waiting = yield* Effect.forkChild(
        Effect.all(Array.from({ length: 10 }, () => ask()), { concurrency: "unbounded" })
      )
      yield* server.askedTimes(4)
      assert.strictEqual(counters.http_backend_requests_total, 4)
      assert.strictEqual(yield* ask(), "auth_http: too many requests are waiting")
      assert.strictEqual(counters.http_backend_refused_total, 1)
      go()
      assert.deepStrictEqual([...new Set(yield* Fiber.join(waiting))], ["Allow bob"])
      assert.strictEqual(server.openAtMost, 4)
      server.reply = () => ({ after: new Promise(() => {}) })
      const asked = server.asked.length
      const late = yield* Effect.forkChild(ask())
      yield* server.askedTimes(asked + 1)
      yield* TestClock.adjust("3 seconds")
      assert.strictEqual(yield* Fiber.join(late), "auth_http: no response in 3000 ms")
    }))

  it.effect("away: given up after some failures, asked again after a while, one line out and one in", () =>
    Effect.gen(function* () {
      const server = yield* TestServer.start()
      server.reply = () => ({ status: 500 })
      const { ask, lines } = yield* httpLink({ authReq: server.url, breakerFailures: 3, breakerRestMillis: 10_000 })
      for (let i = 0; i < 3; i++) assert.strictEqual(yield* ask(), "auth_http: status 500")
      for (let i = 0; i < 50; i++) assert.strictEqual(yield* ask(), "auth_http: no requests for a while after failures")
      assert.strictEqual(server.asked.length, 3)
      yield* TestClock.adjust("10 seconds")
      assert.strictEqual(yield* ask(), "auth_http: status 500")
      assert.strictEqual(yield* ask(), "auth_http: no requests for a while after failures")
      yield* TestClock.adjust("10 seconds")
      server.reply = () => ({})
      assert.strictEqual(yield* ask(), "Allow bob")
      assert.strictEqual(yield* ask(), "Allow bob")
      assert.deepStrictEqual(lines, [
        `error auth_http does not respond, requests stop for a while {"reason":"status 500"}`,
        "info auth_http responds again {}"
      ])
    }))

  it.effect("nobody listens: a failure that names no address", () =>
    Effect.gen(function* () {
      const url = yield* Effect.scoped(Effect.map(TestServer.start(), (server) => server.url))
      const { ask } = yield* httpLink({ authReq: url })
      const message = yield* ask()
      assert.match(message, /^auth_http: /)
      assert.notInclude(message, "127.0.0.1")
    }))

  it.effect.skipIf(opensslMissing !== undefined)(
    "TLS: only with the CA of the settings; headers with secrets go along and are shown nowhere",
    () =>
      Effect.gen(function* () {
        const file = (name: string) => certificates().file(name)
        const { certificate, key } = certificates().pair("server")
        const server = yield* TestServer.start({ cert: certificate, key })
        const headers = [Redacted.make("Authorization: Bearer very-secret"), Redacted.make("X-Client: %c")]
        const trusting = yield* httpLink({ authReq: server.url, ca: file("ca.crt"), headers })
        assert.strictEqual(yield* trusting.ask({ clientId: "a\r\nb" }), "Allow bob")
        assert.strictEqual(server.asked[0]?.headers["authorization"], "Bearer very-secret")
        assert.strictEqual(server.asked[0]?.headers["x-client"], "a%0D%0Ab")
        for (const ca of ["", file("stranger.crt")]) {
          const { ask, lines } = yield* httpLink({ authReq: server.url, ca, headers, breakerFailures: 1 })
          const message = yield* ask()
          assert.match(message, /^auth_http: /)
          assert.notInclude(message + lines.join(), "secret")
        }
        assert.strictEqual(server.asked.length, 1)
        // What was asked before its scope ends gets a response, and what it held open is given back.
        const scope = yield* Scope.make()
        let go = () => {}
        const after = new Promise<void>((resolve) => go = resolve)
        server.reply = () => ({ after })
        const retiring = yield* Scope.provide(httpLink({ authReq: server.url, ca: file("ca.crt") }), scope)
        const waiting = yield* Effect.forkChild(retiring.ask())
        yield* server.askedTimes(2)
        yield* Scope.close(scope, Exit.void)
        go()
        assert.strictEqual(yield* Fiber.join(waiting), "Allow bob")
      })
  )

  it.effect("what is wrong in the settings is said in one line each", () =>
    Effect.gen(function* () {
      const errors = (change: Partial<AuthHttpSettings>) =>
        Effect.map(Effect.flip(httpLink(change)), (invalid) => invalid.message)
      assert.strictEqual(yield* errors({}), "auth_http.auth_req: needed by the authenticator")
      assert.match(
        yield* errors({ authReq: "http://h/%t", superReq: "http://h/", superReqParams: "a", ca: "/nowhere" }),
        /^auth_http\.auth_req: %t is not known here\nauth_http\.super_req: parameter 1: expected parameters .*\n\/nowhere: no such file \(auth_http\.ca\)$/
      )
    }))
})
