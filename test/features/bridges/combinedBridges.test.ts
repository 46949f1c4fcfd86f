// One list of bridges from the lists of several nodes.
import { assert, describe, it } from "@effect/vitest"
import { combinedBridges, type ListedBridge } from "../../../src/features/bridges/api.ts"

const bridge = (name: string, node: string | null, given: Partial<ListedBridge> = {}): ListedBridge => ({
  name,
  node,
  state: "elsewhere",
  reason: "",
  since: 0,
  retry_at: null,
  address: "",
  last_failure: null,
  client_id: "",
  protocol: null,
  queued_messages: 0,
  queued_bytes: 0,
  oldest_seconds: null,
  round_trip_ms: null,
  messages_out: 0,
  messages_in: 0,
  out_per_second: 0,
  in_per_second: 0,
  reconnects: 0,
  dropped: {},
  nearly_full: [],
  connections: [],
  ...given
})

const combined = (...all: ReadonlyArray<readonly [node: string, bridges: ReadonlyArray<ListedBridge>]>) => {
  const [first, ...rest] = all.map(([node, bridges]) => ({ node, bridges }))
  return first === undefined ? [] : combinedBridges([first, ...rest]).bridges
    .map(({ name, node, queued_messages }) => `${name} ${node} ${queued_messages}`)
}

describe("the bridges of several nodes", () => {
  it("come from the nodes that run them, also if they are stopped", () => {
    const here = { state: "connected", queued_messages: 1 } as const
    const stopped = { state: "stopped" } as const
    assert.deepStrictEqual(
      combined(
        ["a", [bridge("cloud", "b"), bridge("plant", "a", here), bridge("off", "b", stopped)]],
        ["b", [
          bridge("cloud", "b", here),
          bridge("plant", "a"),
          bridge("off", "b", { ...stopped, queued_messages: 7 })
        ]]
      ),
      ["cloud b 1", "plant a 1", "off b 7"]
    )
  })

  it("are there once if no node runs them, and twice if two do", () => {
    const here = { state: "connected" } as const
    assert.deepStrictEqual(
      combined(["a", [bridge("cloud", null), bridge("split", "a", here)]], ["b", [
        bridge("cloud", null),
        bridge("split", "b", here)
      ]]),
      ["cloud null 0", "split a 0", "split b 0"]
    )
  })
})
