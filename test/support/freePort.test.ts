import { afterEach, assert, describe, it, vi } from "vitest"
import { freePort } from "./freePort.ts"

afterEach(() => vi.restoreAllMocks())

describe("a free port", () => {
  it("is given to nobody else, even while no server listens on it", async () => {
    vi.spyOn(Math, "random").mockReturnValueOnce(0.5).mockReturnValueOnce(0.5)
    const first = await freePort()
    assert.notStrictEqual(await freePort(), first)
  })

  it("is below those that the system gives to outgoing connections", async () => {
    vi.spyOn(Math, "random").mockReturnValueOnce(0.999_999)
    assert.isBelow(await freePort(2), 32_767)
  })
})
