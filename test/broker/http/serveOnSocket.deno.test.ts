// The limits of the admin socket differ from those of an HTTP listener.
import { assert, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { requestHttpSocket } from "../../../src/broker/http/requestHttpSocket.ts"
import { serveOnSocket } from "../../../src/broker/http/serveOnSocket.ts"

/** Returns a function that sends a request. */
const serving = Effect.fnUntraced(function* (handler: (request: Request) => Promise<Response>) {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-socket-"))
  yield* Effect.addFinalizer(() => Effect.sync(() => fs.rmSync(folder, { recursive: true })))
  const socket = path.join(folder, "socket")
  yield* serveOnSocket(socket, handler)
  return (body = new Uint8Array(1)) =>
    requestHttpSocket(socket, new URL("http://localhost/"), { method: "POST", headers: {}, body })
})

it.live("takes a body of 1 MiB, and names no setting when it refuses a larger one", () =>
  Effect.gen(function* () {
    const send = yield* serving(async (request) => Response.json((await request.arrayBuffer()).byteLength))
    const responseTo = (bytes: number) =>
      Effect.flatMap(send(new Uint8Array(bytes)), (one) => Effect.promise(() => one.json()))
    assert.strictEqual(yield* responseTo(2 ** 20), 2 ** 20)
    assert.strictEqual((yield* responseTo(2 ** 20 + 1)).message, "the body has more than 1048576 bytes")
  }))

it.live("works on 64 requests at the same time", () =>
  Effect.gen(function* () {
    const allThere = Promise.withResolvers<void>()
    let count = 0
    const send = yield* serving(async () => {
      if (++count === 64) allThere.resolve()
      await allThere.promise
      return new Response("done")
    })
    const responses = yield* Effect.all(Array.from({ length: 64 }, () => send()), { concurrency: "unbounded" })
    assert.deepStrictEqual(responses.map(({ status }) => status), Array.from({ length: 64 }, () => 200))
  }))

it.live("does not abort a command whose client has gone", () =>
  Effect.gen(function* () {
    const [begun, response, cancelled] = [0, 1, 2].map(() => Promise.withResolvers())
    const send = yield* serving((request) => {
      begun.resolve(request)
      return response.promise
    })
    const client = yield* Effect.forkChild(send())
    const request = yield* Effect.promise(() => begun.promise)
    yield* Fiber.interrupt(client)
    // The server cancels the body of the response when it knows that the client has gone.
    const body = new ReadableStream({ cancel: cancelled.resolve })
    response.resolve(new Response(body, { headers: { "transfer-encoding": "chunked" } }))
    yield* Effect.promise(() => cancelled.promise)
    assert.isFalse(request.signal.aborted)
  }))
