// How long `emqttd ctl` waits for a node that never responds, and what it says then. The clock is simulated.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { once } from "node:events"
import { mkdtempSync, rmSync } from "node:fs"
import { createServer } from "node:http"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { ChannelsApi } from "../../src/features/alerts/channels/api.ts"
import { ConfigApi } from "../../src/manage/config/api.ts"
import { type ApiCall, NodeClient } from "../../src/manage/ctl/NodeClient.ts"
import { freePort } from "../support/freePort.ts"

const resources = [ChannelsApi, ConfigApi].map(({ group }) => ({ loadGroup: async () => group }))

const requests: ReadonlyArray<readonly [string, ApiCall<unknown, unknown>, number, string]> = [
  ["a read", (api) => api.channels.list(), 10, "This request changes nothing"],
  ["a test", (api) => api.channels.test({ params: { name: "a" } }), 70, "This request changes nothing"],
  ["a change", (api) => api.config.change({ payload: {} }), 60, "The change may still take effect"]
]

describe.each(["socket", "URL"])("ctl with a %s", (way) => {
  for (const [name, call, seconds, outcome] of requests) {
    it.effect(`waits ${seconds} s for ${name}`, () =>
      Effect.gen(function* () {
        const folder = mkdtempSync(join(tmpdir(), "emqttd-"))
        const [socket, port] = [join(folder, "s"), yield* Effect.promise(() => freePort())]
        const server = createServer().listen(way === "URL" ? { port, host: "127.0.0.1" } : { path: socket })
        yield* Effect.addFinalizer(() =>
          Effect.sync(() => {
            server.close()
            rmSync(folder, { recursive: true })
          })
        )
        yield* Effect.promise(() => once(server, "listening"))
        const arrived = once(server, "request")
        const remote = {
          url: `http://127.0.0.1:${port}`,
          key: undefined,
          ca: undefined,
          findLogin: () => Effect.undefined
        }
        const client = new NodeClient(resources, way === "URL" ? remote : [socket])
        const asking = yield* Effect.forkChild(Effect.flip(client.ask(call)))
        yield* Effect.promise(() => arrived)
        yield* TestClock.adjust(seconds * 1000 - 1)
        assert.isUndefined(asking.pollUnsafe())
        // The two bytes of a body get 2 ms for their upload.
        yield* TestClock.adjust(3)
        const { code, reason } = yield* Fiber.join(asking)
        assert.strictEqual(code, 69)
        assert.include(reason, `within ${seconds} seconds. ${outcome}`)
      }))
  }
})
