// A streamed response ends when its principal has lost the right to it.
import { assert, describe, it } from "@effect/vitest"
import { whileAllowed } from "../../../src/manage/web/whileAllowed.ts"

describe("a streamed response", () => {
  const streamed = (onCancel: () => void) => {
    let count = 0
    return new Response(
      new ReadableStream<Uint8Array>({
        pull: async (controller) => {
          await new Promise((resolve) => setTimeout(resolve, 1))
          controller.enqueue(new TextEncoder().encode(`${++count}\n`))
        },
        cancel: onCancel
      }),
      { headers: { "transfer-encoding": "chunked" } }
    )
  }

  it("goes on while its principal is allowed, and then breaks off", async () => {
    let checks = 0
    const source = await new Promise<string>((resolve) => {
      const response = whileAllowed(
        streamed(() => resolve("cancelled")),
        () => Promise.resolve(++checks < 3),
        5
      )
      const reader = response.body?.getReader()
      const read = async (): Promise<void> => {
        for (;;) await reader?.read()
      }
      void read().catch(() => {})
    })
    assert.strictEqual(source, "cancelled")
    assert.strictEqual(checks, 3)
  })

  it("sends nothing while the response of a check is missing", async () => {
    let send: (text: string) => void = () => {}
    const source = new ReadableStream<Uint8Array>({
      start: (controller) => void (send = (text) => controller.enqueue(new TextEncoder().encode(text)))
    })
    const check = Promise.withResolvers<boolean>()
    const response = whileAllowed(new Response(source, { headers: { "transfer-encoding": "chunked" } }), () => {
      setTimeout(() => send("secret"), 1)
      setTimeout(() => check.resolve(false), 20)
      return check.promise
    }, 1)
    assert.strictEqual(await response.body?.getReader().read().catch(() => "broken off"), "broken off")
  })

  it("is not checked any more when its client has gone", async () => {
    await new Promise<void>((resolve) => {
      const response = whileAllowed(streamed(resolve), () => Promise.resolve(true), 5)
      void response.body?.cancel()
    })
  })

  it("is the only kind that is changed", () => {
    const response = new Response("whole")
    assert.strictEqual(whileAllowed(response, () => Promise.resolve(false)), response)
  })
})
