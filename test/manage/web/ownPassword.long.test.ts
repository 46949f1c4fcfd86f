// An account changes its own password over HTTP.
import { assert, it } from "@effect/vitest"
import { adminCall } from "../../support/adminCall.ts"
import { logIn, password, send, statusAt, tryLogin } from "../../support/browserLogin.ts"
import { startHttpBroker } from "../../support/httpBroker.ts"

const start = async (context, failuresPerClientId: number) => {
  const broker = await startHttpBroker((all) => ({
    ...all,
    authentication: { ...all.authentication, failuresPerClientId }
  }))
  context.onTestFinished(broker.stop)
  await adminCall(broker, "POST", "/api/v1/accounts", { name: "wall", password, role: "viewer" })
  const change = (headers: object, present_password: string, next = "another one") =>
    send("PUT", `${broker.url}/api/v1/accounts/password`, headers, { present_password, password: next })
  return { broker, url: broker.url, change }
}

it("a viewer changes its own password with the present one, which ends its logins", async (context) => {
  const { broker, change, url } = await start(context, 10)
  const audit = async () => (await adminCall(broker, "GET", "/api/v1/log/audit")).body
  const [own, other, before] = [await logIn(url, "wall"), await logIn(url, "wall"), await audit()]
  assert.include((await change(broker.as.administrator, password)).text, "is no account")
  assert.include((await change(own, "wrong")).text, "the present password is wrong")
  assert.include((await change(own, password, "short")).text, "at least 8 characters")
  assert.strictEqual((await change({ cookie: own.cookie }, password)).status, 403)
  assert.strictEqual((await change(own, password)).status, 204)
  assert.deepStrictEqual([await statusAt(url, own), await statusAt(url, other)], [401, 401])
  assert.strictEqual((await tryLogin(url, "wall", password)).status, 401)
  await logIn(url, "wall", "another one")
  assert.deepInclude((await adminCall(broker, "GET", "/api/v1/accounts")).body.accounts[0], { role: "viewer" })
  assert.deepStrictEqual(await audit(), before)
})

it("wrong present passwords count together with wrong logins", async (context) => {
  const { change, url } = await start(context, 2)
  const own = await logIn(url, "wall")
  await change(own, "a")
  await tryLogin(url, "wall", "b")
  assert.include((await change(own, password)).text, "too many wrong passwords")
  assert.strictEqual((await tryLogin(url, "wall", password)).status, 429)
  assert.strictEqual(await statusAt(url, own), 200)
})
