import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Deferred, Effect, Fiber, FileSystem } from "effect"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import {
  type Authenticator,
  type AuthenticatorFailure,
  type AuthResult,
  type Credentials
} from "../../../src/access/authentication/Authenticator.ts"
import {
  clientIdFileAuthenticator,
  clientIdsParser
} from "../../../src/access/authenticators/clientIdFile/authenticator.ts"
import { passwordFileAuthenticator } from "../../../src/access/authenticators/passwordFile/authenticator.ts"
import { readLineFile } from "../../../src/access/authenticators/readLineFile.ts"
import { AuthenticationInvalid } from "../../../src/access/authentication/makeAuthenticators.ts"
import { PasswordChecks } from "../../../src/access/authentication/passwords/PasswordChecks.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { EventLog } from "../../../src/metrics/EventLog.ts"
import { authenticatorParts, makeAuthenticators } from "../../support/authenticatorParts.ts"
import { parseClientIds, parsePasswordFile } from "../../support/parseAccessFiles.ts"

const who = (change: Partial<Credentials>): Credentials => ({
  clientId: "c",
  userName: undefined,
  password: undefined,
  address: "127.0.0.1",
  listener: "tcp",
  certificateName: undefined,
  certificateSubject: undefined,
  protocolVersion: 4,
  ...change
})
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)

const resultOf = (
  authenticator: Authenticator,
  change: Partial<Credentials>
): Effect.Effect<AuthResult, AuthenticatorFailure> => {
  const result = authenticator.check(who(change))
  return Effect.isEffect(result) ? result : Effect.succeed(result)
}

const hashes = {
  pw1:
    "$7$101$GN3WqJbtEBl6CS0d$JAM8Pagg3xDGHxV/s6AQRPCXDaIwFOPpfvDaCaNLeZsqeMYBR0wWja1JBFKUSeSUr6xRNElEXOs47OR/PSo/lQ==",
  pw2: "$6$yLN5QWLwOmn7F8Qs$6TXEDD12vKI7Z3dY2erCbsS2GFNRofrHEKQuwXEeU701sYKtVtyaGUDTeGw9j2l6SdqgNEgvI+GwZATUKTxZnA=="
}

describe("the password file", () => {
  it("users, comments, empty lines, line ends of either kind, superusers", () => {
    const { errors, users } = parsePasswordFile(
      `\uFEFF# made by hand\r\n\r\nann:${hashes.pw1}\r\n  \nbob b:${hashes.pw2}:superuser\nö/+#'"; DROP:${hashes.pw1}`
    )
    assert.deepStrictEqual(errors, [])
    assert.deepStrictEqual(
      [...users].map(([name, { line, superuser }]) => [name, line, superuser]),
      [["ann", 3, false], ["bob b", 5, true], [`ö/+#'"; DROP`, 6, false]]
    )
  })

  it("every error by its line, and nothing that stands behind a name", () => {
    const { errors } = parsePasswordFile(
      [
        "ann",
        "ann:sesame",
        `ann:${hashes.pw1}`,
        `ann:${hashes.pw2}`,
        `:${hashes.pw1}`,
        "x:$7$broken$hash",
        `y:${hashes.pw1}:admin`
      ]
        .join("\n")
    )
    assert.deepStrictEqual(errors, [
      { line: 1, message: "expected user:hash" },
      { line: 2, message: "the password is not hashed. Use emqttd passwd, or mosquitto_passwd -U." },
      { line: 4, message: "this user is already on line 3" },
      { line: 5, message: "an empty user name" },
      { line: 6, message: "the hash is damaged, of an unknown kind, or too slow to check" },
      { line: 7, message: `after the hash only ":superuser" may follow` }
    ])
    for (const { message } of errors) assert.notMatch(message, /sesame|broken|admin/)
  })

  const authenticator = (counters = new Counters()) => {
    const { users } = parsePasswordFile(`ann:${hashes.pw1}\nbob:${hashes.pw2}:superuser\n`)
    return passwordFileAuthenticator(
      "password_file",
      users,
      new PasswordChecks({ hashesAtATime: 2, hashesWaiting: 2 }, counters)
    )
  }

  it.effect("right, wrong, no password, nobody", () =>
    Effect.gen(function* () {
      const rows: ReadonlyArray<readonly [Partial<Credentials>, string, boolean?]> = [
        [{ userName: "ann", password: bytes("pw1") }, "Allow", false],
        [{ userName: "bob", password: bytes("pw2") }, "Allow", true],
        [{ userName: "ann", password: bytes("pw2") }, "Deny"],
        [{ userName: "ann", password: bytes("") }, "Deny"],
        [{ userName: "ann" }, "Deny"],
        [{ userName: "Ann", password: bytes("pw1") }, "Ignore"],
        [{ userName: "__proto__", password: bytes("pw1") }, "Ignore"],
        [{ userName: "constructor" }, "Ignore"],
        [{ userName: "", password: bytes("pw1") }, "Ignore"],
        [{ password: bytes("pw1") }, "Ignore"],
        [{}, "Ignore"]
      ]
      for (const [change, expected, superuser] of rows) {
        const result = yield* resultOf(authenticator(), change)
        assert.strictEqual(result._tag, expected, JSON.stringify(change))
        if (result._tag === "Allow") assert.strictEqual(result.superuser, superuser)
        if (result._tag === "Deny") assert.strictEqual(result.reasonCode, 0x86)
      }
    }))

  it.effect("a name that is not there costs what a wrong password costs", () =>
    Effect.gen(function* () {
      for (const userName of ["ann", "nobody"]) {
        const counters = new Counters()
        yield* resultOf(authenticator(counters), { userName, password: bytes("guess") })
        assert.strictEqual(counters.password_checks_total, 1)
      }
    }))

  it.effect("without room to find out: server busy", () =>
    Effect.gen(function* () {
      // Only costly hashes need room.
      const { users } = parsePasswordFile(`ann:${hashes.pw1.replace("$101$", "$1001$")}\n`)
      const checks = new PasswordChecks({ hashesAtATime: 1, hashesWaiting: 0 }, new Counters())
      const gate = yield* Deferred.make<void>()
      const other = yield* Effect.forkChild(checks.run(Deferred.await(gate)))
      yield* Effect.yieldNow
      const result = yield* resultOf(passwordFileAuthenticator("f", users, checks), {
        userName: "ann",
        password: bytes("pw1")
      })
      assert.deepInclude(result, { _tag: "Deny", reasonCode: 0x89 })
      yield* Deferred.succeed(gate, undefined)
      yield* Fiber.join(other)
    }))
})

describe("the original's clients.config", () => {
  const text = "testclientid0\ntestclientid1 127.0.0.1\ntestclientid2 192.168.0.1/24\n\n# a comment\n%% another\n" +
    "twice 10.0.0.1\ntwice 10.0.0.2\nboth 10.0.0.1\nboth\nsix\tfd00::/8\n"

  const rows: ReadonlyArray<readonly [clientId: string, address: string, expected: AuthResult["_tag"]]> = [
    ["testclientid0", "203.0.113.9", "Allow"],
    ["testclientid1", "127.0.0.1", "Allow"],
    ["testclientid1", "::ffff:127.0.0.1", "Allow"],
    ["testclientid1", "127.0.0.2", "Deny"],
    ["testclientid2", "192.168.0.77", "Allow"],
    ["testclientid2", "192.168.1.1", "Deny"],
    ["twice", "10.0.0.2", "Allow"],
    ["twice", "10.0.0.3", "Deny"],
    ["both", "10.9.9.9", "Allow"],
    ["six", "fd12::1", "Allow"],
    ["six", "10.0.0.1", "Deny"],
    ["testclientid", "127.0.0.1", "Ignore"],
    ["#", "127.0.0.1", "Ignore"],
    ["+", "127.0.0.1", "Ignore"],
    ["constructor", "127.0.0.1", "Ignore"]
  ]
  it.each(rows)("%s from %s: %s", (clientId, address, expected) => {
    const { clients, errors } = parseClientIds(text)
    assert.deepStrictEqual(errors, [])
    const result = clientIdFileAuthenticator("f", clients, "ignore").check(who({ clientId, address }))
    assert.strictEqual("_tag" in result ? result._tag : "", expected)
    if (expected !== "Ignore") return
    const strict = clientIdFileAuthenticator("f", clients, "deny").check(who({ clientId, address }))
    assert.deepInclude(strict, { _tag: "Deny", reasonCode: 0x87 })
  })

  it("every error by its line", () => {
    assert.deepStrictEqual(parseClientIds("a 10.0.0.0/33\nb here\nc 10.0.0.1 10.0.0.2\n").errors, [
      { line: 1, message: "10.0.0.0/33: expected an IP address, or a network such as 10.0.0.0/8" },
      { line: 2, message: "here: expected an IP address, or a network such as 10.0.0.0/8" },
      { line: 3, message: "expected a client id and at most one address" }
    ])
  })
})

describe("makeAuthenticators", () => {
  let directory = ""
  beforeAll(() => {
    directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-links-"))
  })
  afterAll(() => fs.rmSync(directory, { recursive: true, force: true }))

  const make = (
    settings: Settings,
    lines: Array<string> = []
  ): Effect.Effect<ReadonlyArray<Authenticator>, AuthenticationInvalid> => {
    const log = new EventLog(
      (_, message, fields) => void lines.push(`${message} ${JSON.stringify(fields)}`),
      () => 0,
      1
    )
    return Effect.scoped(makeAuthenticators(settings, authenticatorParts({ log }))).pipe(
      Effect.provide(NodeFileSystem.layer)
    )
  }
  const settings = (clients: string, users: string): Settings => ({
    ...defaultSettings,
    authentication: { ...defaultSettings.authentication, links: ["password_file", "client_id_file"] },
    auth_client_id_file: { path: clients, unknown: "ignore" },
    auth_password_file: { path: users }
  })
  const write = (name: string, text: string): string => {
    fs.writeFileSync(path.join(directory, name), text, { mode: 0o600 })
    return path.join(directory, name)
  }

  it.effect("all errors of all files, by file and line", () =>
    Effect.gen(function* () {
      const clients = write("clients", "a b\n")
      const users = write("users", "ann:open sesame\n")
      const { errors } = yield* Effect.flip(make(settings(clients, users)))
      assert.deepStrictEqual(errors, [
        `${users}:1: the password is not hashed. Use emqttd passwd, or mosquitto_passwd -U.`,
        `${clients}:1: b: expected an IP address, or a network such as 10.0.0.0/8`
      ])
      const none = yield* Effect.flip(make(settings("", "/nowhere")))
      assert.deepStrictEqual(none.errors, [
        "/nowhere: no such file (auth_password_file.path)",
        "auth_client_id_file.path: not set"
      ])
    }))

  it.effect("a file of passwords that everybody can read is told of", () =>
    Effect.gen(function* () {
      const lines: Array<string> = []
      const users = write("open", `ann:${hashes.pw1}\n`)
      const clients = write("clients2", "a\n")
      yield* make(settings(clients, users), lines)
      assert.deepStrictEqual(lines, [])
      const fileSystem = yield* FileSystem.FileSystem
      yield* fileSystem.chmod(users, 0o644)
      yield* make(settings(clients, users), lines)
      assert.strictEqual(lines.length, 1)
      assert.include(lines[0], "can be read by everybody")
    }).pipe(Effect.provide(NodeFileSystem.layer)))
})

describe("a long file", () => {
  it.effect("is read in parts: others have their turns meanwhile", () =>
    Effect.gen(function* () {
      const directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-long-"))
      const file = path.join(directory, "users")
      fs.writeFileSync(file, Array.from({ length: 20_000 }, (_, index) => `device-${index}`).join("\n"))
      let [atOnce, most] = [0, 0]
      const { parsed, take } = clientIdsParser()
      const counting = {
        parsed,
        take: (content: string, line: number) => {
          take(content, line)
          most = Math.max(most, ++atOnce)
        }
      }
      const turn = Effect.andThen(Effect.sync(() => (atOnce = 0)), Effect.yieldNow)
      const others = yield* Effect.forkChild(Effect.forever(turn))
      const { clients } = yield* readLineFile("auth_client_id_file.path", file, counting)
      yield* Fiber.interrupt(others)
      fs.rmSync(directory, { recursive: true })
      assert.strictEqual(clients.size, 20_000)
      assert.isBelow(most, 10_000)
    }).pipe(Effect.provide(NodeFileSystem.layer)))
})
