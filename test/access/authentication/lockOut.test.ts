// A stranger who knows the client id and the user name of a device does not keep that device out.
import { afterEach, describe, expect, it } from "vitest"
import { addUser, connectFrom, leave, login, openFrom, withUsers } from "../../features/alerts/logins.ts"
import { adminCall } from "../../support/adminCall.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import type { ConnectOptions } from "../../support/TestClient.ts"

let inner: InnerBroker
afterEach(() => inner.stop())

const [home, elsewhere] = ["198.51.100.1", "198.51.100.2"]
const limits = "authentication.failures_per_client_id = 3\nauthentication.cache_size = 0"

const codeFrom = async (address: string, options: ConnectOptions) => {
  const client = await openFrom(inner, address)
  client.sendConnect(options)
  return (await client.receive("connack")).reasonCode
}

let guesses = 0
const guessFrom = async (...hosts: ReadonlyArray<number>) => {
  const codes = []
  for (const host of hosts) {
    codes.push(await codeFrom(`203.0.113.${host}`, login("pump-1", "pump", `guess ${++guesses}`)))
  }
  return codes
}

describe("wrong passwords for a client id", () => {
  it("from one address pause that address, and from many all but the device's own", async () => {
    inner = await startInnerBroker(withUsers(limits))
    await adminCall(inner, "POST", "/api/v1/users/", { name: "pump", password: "chosen" })
    const pump = login("pump-1", "pump", "chosen")
    expect(await guessFrom(1, 1, 1, 1)).toEqual([0x86, 0x86, 0x86, 0x89])
    await leave(inner, await connectFrom(inner, home, pump))
    expect(await guessFrom(1, 2, 2, 3, 4)).toEqual([0x89, 0x86, 0x89, 0x86, 0x89])
    expect([await codeFrom(elsewhere, pump), await codeFrom(home, pump)]).toEqual([0x89, 0])
  })

  it("do not hold up a generated password", async () => {
    inner = await startInnerBroker(withUsers(limits))
    const password = await addUser(inner, "pump")
    expect(await guessFrom(1, 2, 3, 4)).toEqual([0x86, 0x86, 0x86, 0x89])
    expect(await codeFrom(elsewhere, login("pump-1", "pump", password))).toBe(0)
  })
})

describe("flapping", () => {
  it("counts neither failed logins nor the refused takeovers of another user", async () => {
    inner = await startInnerBroker(withUsers("bans.flapping_disconnects = 2"))
    const [pump, eve] = [await addUser(inner, "pump"), await addUser(inner, "eve")]
    await guessFrom(1, 1, 1)
    await connectFrom(inner, home, login("pump-1", "pump", pump))
    for (let turn = 0; turn < 3; turn++) expect(await codeFrom(elsewhere, login("pump-1", "eve", eve))).toBe(0x85)
    expect(await codeFrom(home, login("pump-1", "pump", pump))).toBe(0)
  })
})
