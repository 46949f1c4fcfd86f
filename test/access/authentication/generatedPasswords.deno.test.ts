// Generated passwords have a fast hash. They never wait for a slow one, and their speed reveals no user name.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { pbkdf2Sync } from "node:crypto"
import { Authentication } from "../../../src/access/authentication/Authentication.ts"
import type { Authenticator, Credentials } from "../../../src/access/authentication/Authenticator.ts"
import { passwordFileAuthenticator } from "../../../src/access/authenticators/passwordFile/authenticator.ts"
import { usersAuthenticator } from "../../../src/access/users/usersAuthenticator.ts"
import { FailureGuard } from "../../../src/access/authentication/FailureGuard.ts"
import { generatePassword } from "../../../src/access/authentication/passwords/generatePassword.ts"
import { formatPasswordHash, isGenerated } from "../../../src/access/authentication/passwords/PasswordHash.ts"
import { makeUser } from "../../../src/access/users/makeUser.ts"
import { storedUser, type User } from "../../../src/access/users/User.ts"
import { UserDatabase } from "../../../src/access/users/UserDatabase.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import type { Journal } from "../../../src/store/Journal.ts"
import { authenticatorParts } from "../../support/authenticatorParts.ts"

const noScram = { mechanisms: [], iterations: 4_096 }
const generated = generatePassword()
const [meter, ann] = await Effect.runPromise(
  Effect.all([makeUser("meter", generated, false, noScram), makeUser("ann", "sesame", false, noScram)])
)

const emptyDatabase = () =>
  new UserDatabase({ putRecord: () => 0, deleteRecord: () => 0 } as unknown as Journal, () => 10)

const authenticators: Record<string, (all: ReadonlyArray<User>) => Authenticator> = {
  users: (all) => {
    const users = emptyDatabase()
    for (const user of all) users.put(user)
    return usersAuthenticator({ key: "user_name", maxUsers: 10 }, users, authenticatorParts().passwords)
  },
  password_file: (all) =>
    passwordFileAuthenticator(
      "password_file",
      new Map(all.map(({ name, passwordHash }) => [name, { hash: passwordHash, superuser: false }])),
      authenticatorParts().passwords
    )
}

const credentials = (userName: string, password: string): Credentials => ({
  clientId: "c1",
  userName,
  password: Buffer.from(password),
  address: "10.0.0.1",
  listener: "tcp",
  certificateName: undefined,
  certificateSubject: undefined,
  protocolVersion: 5
})

/** The result, and whether it had to wait for a slow hash. */
const outcome = async (authenticator: Authenticator, userName: string, password: string): Promise<string> => {
  const result = authenticator.check(credentials(userName, password))
  return Effect.isEffect(result) ? `slow ${(await Effect.runPromise(result))._tag}` : `fast ${result._tag}`
}

describe("a generated password", () => {
  it("has 26 random characters of 32, and its own salt", () => {
    const all = Array.from({ length: 1_000 }, () => generatePassword())
    for (const { password } of all) assert.match(password, /^[a-z2-9]{26}$/)
    for (let at = 0; at < 26; at++) assert.strictEqual(new Set(all.map(({ password }) => password[at])).size, 32)
    assert.strictEqual(new Set(all.map(({ hash }) => formatPasswordHash(hash).split("$")[3])).size, 1_000)
  })

  it("is stored as standard PBKDF2, which earlier releases read", () => {
    const [, kind, cost, salt = "", hash = ""] = formatPasswordHash(generated.hash).split("$")
    assert.deepStrictEqual([kind, cost], ["pbkdf2-sha256", "i=1"])
    const expected = pbkdf2Sync(generated.password, Buffer.from(salt, "base64"), 1, 32, "sha256")
    assert.deepStrictEqual(Buffer.from(hash, "base64"), expected)
  })

  it("gets a slow hash if somebody enters it as a chosen one", async () => {
    assert.isFalse(
      isGenerated((await Effect.runPromise(makeUser("x", generated.password, false, noScram))).passwordHash)
    )
  })
})

describe.each(Object.entries(authenticators))("the authenticator %s", (_, authenticatorOf) => {
  const outcomes = (all: ReadonlyArray<User>) => {
    const authenticator = authenticatorOf(all)
    const tried = [["meter", generated.password], ["meter", "wrong"], ["nobody", generated.password]] as const
    return Promise.all(tried.map(([name, password]) => outcome(authenticator, name, password)))
  }

  it("needs no slow hash if all passwords are generated", async () => {
    assert.deepStrictEqual(await outcomes([meter]), ["fast Allow", "fast Deny", "fast Ignore"])
  })

  it("beside a chosen password, admits a generated one at once, and is slow with every refusal", async () => {
    const all = [meter, { ...meter, name: "meter-2" }, ann]
    assert.deepStrictEqual(await outcomes(all), ["fast Allow", "slow Deny", "slow Ignore"])
    assert.strictEqual(await outcome(authenticatorOf(all), "ann", generated.password), "slow Deny")
  })

  it("delays no generated password of a later authenticator, unless it has that user too", () => {
    const ask = (own: ReadonlyArray<User>, password: string) =>
      new Authentication([authenticatorOf(own), authenticatorOf([meter])], {
        ...defaultSettings.authentication,
        ...authenticatorParts(),
        guard: new FailureGuard(defaultSettings.authentication),
        unknownClientReason: () => "",
        fork: () => () => {}
      }).ask(credentials("meter", password), () => {})._tag
    assert.strictEqual(ask([ann], generated.password), "Allow")
    assert.strictEqual(ask([ann], "wrong"), "Awaited")
    assert.strictEqual(ask([{ ...ann, name: "meter" }], generated.password), "Awaited")
  })
})

it("the stored users know whether a password is chosen, after every kind of change", () => {
  const users = emptyDatabase()
  const steps: ReadonlyArray<readonly [() => unknown, boolean]> = [
    [() => users.load("meter", storedUser(meter)), false],
    [() => users.load("ann", storedUser(ann)), true],
    [() => users.put(ann), true],
    [() => users.put({ ...meter, name: "ann" }), false],
    [() => users.take("meter", storedUser(ann)), true],
    [() => users.remove("ann"), true],
    [() => users.take("meter", null), false]
  ]
  for (const [step, expected] of steps) {
    step()
    assert.strictEqual(users.hasChosenPasswords, expected, String(step))
  }
})
