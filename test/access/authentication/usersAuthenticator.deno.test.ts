// What the authenticator "users" returns while the users change under it.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import type { AuthResult, Credentials } from "../../../src/access/authentication/Authenticator.ts"
import { hashPassword } from "../../../src/access/authentication/passwords/verifyPassword.ts"
import { usersAuthenticator } from "../../../src/access/users/usersAuthenticator.ts"
import type { User } from "../../../src/access/users/User.ts"
import { authenticatorParts } from "../../support/authenticatorParts.ts"

const bytes = (text: string) => new TextEncoder().encode(text)

const credentials: Credentials = {
  clientId: "c1",
  userName: "bob",
  password: bytes("pencil"),
  address: "10.0.0.1",
  listener: "tcp",
  certificateName: undefined,
  certificateSubject: undefined,
  protocolVersion: 5
}

const asEffect = (result: AuthResult | Effect.Effect<AuthResult, unknown>) =>
  Effect.isEffect(result) ? result : Effect.succeed(result)

const userWith = (password: string) =>
  Effect.map(
    hashPassword("pbkdf2-sha256", bytes(password), 1_000),
    (passwordHash): User => ({ name: "bob", passwordHash, superuser: false, scram: new Map() })
  )

describe("the authenticator of built-in users", () => {
  it.live("knows by name and password; without a name, or a name that is not there, the next authenticator is asked", () =>
    Effect.gen(function* () {
      const bob = yield* userWith("pencil")
      const users = { find: (name: string) => name === "bob" ? bob : undefined }
      const authenticator = usersAuthenticator({ key: "user_name", maxUsers: 1 }, users, authenticatorParts().passwords)
      const tag = (changed: Partial<Credentials>) =>
        Effect.map(asEffect(authenticator.check({ ...credentials, ...changed })), ({ _tag }) => _tag)
      assert.strictEqual(yield* tag({}), "Allow")
      assert.strictEqual(yield* tag({ password: bytes("brush") }), "Deny")
      assert.strictEqual(yield* tag({ password: undefined }), "Deny")
      assert.strictEqual(yield* tag({ userName: undefined }), "Ignore")
      assert.strictEqual(yield* tag({ userName: "eve" }), "Ignore")
      assert.strictEqual(yield* tag({ userName: "eve", password: undefined }), "Ignore")
      assert.strictEqual(yield* tag({ userName: "BOB" }), "Ignore")
    }))

  it.live("a password that was right when it came, and is another one by the time it is checked, is wrong", () =>
    Effect.gen(function* () {
      let user: User | undefined = yield* userWith("pencil")
      const authenticator = usersAuthenticator(
        { key: "user_name", maxUsers: 1 },
        { find: () => user },
        authenticatorParts().passwords
      )
      for (const next of [yield* userWith("brush"), undefined]) {
        const result = authenticator.check(credentials)
        user = next
        assert.strictEqual((yield* asEffect(result))._tag, "Deny")
        user = yield* userWith("pencil")
      }
    }))
})
