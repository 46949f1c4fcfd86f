// Open streams end when their principal loses its right, also while its address is paused. The others go on.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { basic, startHttpBroker } from "../../support/httpBroker.ts"

it("a deleted key, a changed password, a ban and a lost right end a stream, and a pause ends none", async (context) => {
  const at = await startHttpBroker((settings) => ({
    ...settings,
    http: { ...settings.http, viewerPayloads: true },
    authentication: { ...settings.authentication, failuresPerAddress: 2, failurePauseMillis: 600_000 }
  }))
  context.onTestFinished(at.stop)
  const admin = (method: string, path: string, body?: object) => adminCall(at, method, `/api/v1/${path}`, body)
  for (const name of ["changed", "banned"]) await admin("POST", "users/", { name, password: "secret" })
  const { body: { secret } } = await admin("POST", "keys/", { name: "deleted", role: "administrator" })

  const open = new Map<string, string>()
  const follow = async (name: string, path: string, headers: Record<string, string>): Promise<void> => {
    const response = await fetch(`${at.url}/api/v1/${path}`, { headers })
    assert.strictEqual(response.status, 200, name)
    open.set(name, "")
    const keep = new WritableStream<string>({ write: (text) => void open.set(name, open.get(name) + text) })
    const ended = () => open.delete(name)
    void response.body?.pipeThrough(new TextDecoderStream()).pipeTo(keep).then(ended, ended)
  }
  await follow("user", "messages?topic=t", at.as.user)
  await follow("key", "messages?topic=t", at.as.administrator)
  await follow("changed", "messages?topic=t", basic("changed:secret"))
  await follow("banned", "messages?topic=t", basic("banned:secret"))
  await follow("deleted", "messages?topic=t", basic(`deleted:${secret}`))
  await follow("trace of the deleted key", "trace?topic=t", basic(`deleted:${secret}`))
  await follow("trace of a viewer", "trace?topic=t&payload=text", at.as.viewer)

  const { currentSettings } = at.broker
  await Effect.runPromise(
    at.broker.reload({ ...currentSettings, http: { ...currentSettings.http, viewerPayloads: false } })
  )
  let guesses = 0
  await eventually("the address is paused", async () => {
    const response = await fetch(`${at.url}/api/v1/status`, { headers: basic(`nobody:${++guesses}`) })
    await response.text()
    return response.status === 429
  })
  await admin("DELETE", "keys/deleted")
  assert.isBelow((await admin("PUT", "users/changed/password", { password: "another" })).status, 300)
  await admin("POST", "bans/", { kind: "user_name", value: "banned", reason: "", milliseconds: null })

  await eventually("five streams have ended", () => open.size <= 2)
  await admin("POST", "publish/", { topic: "t", payload: "afterwards" })
  await eventually("the others get messages", () => [...open.values()].every((text) => text.includes("afterwards")))
  assert.deepStrictEqual([...open.keys()], ["user", "key"])
})
