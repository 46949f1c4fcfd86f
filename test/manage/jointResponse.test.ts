// How the responses of several nodes become one.
import { assert, it } from "@effect/vitest"
import { jointResponse, jsonResponse, nodeHeader } from "../../src/manage/server/jointResponse.ts"

it("the response of the holder does not wait for the time limit of a frozen node", async () => {
  const responses = { own: jsonResponse(404, {}), frozen: new Promise(() => {}), holder: jsonResponse(200, {}) }
  const { missing, response } = await jointResponse({ _tag: "Holder" }, {
    nodes: Object.keys(responses),
    ask: async (node) => responses[node],
    isChange: true,
    isDead: () => false
  })
  assert.deepStrictEqual([response.status, response.headers.at(-1), missing], [200, [nodeHeader, "holder"], []])
})
