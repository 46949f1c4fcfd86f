// Requests between nodes in memory: responses of any length, nodes that are silent, and links that break.
import { assert, beforeEach, describe, it } from "@effect/vitest"
import { ApiRequests, maxForPeer } from "../../src/cluster/requests/ApiRequests.ts"
import { PeerRequests } from "../../src/cluster/requests/PeerRequests.ts"
import { type ApiRequest, type ApiResponse, requestKind } from "../../src/cluster/requests/RequestKind.ts"
import { MemoryNetwork } from "./MemoryBus.ts"

const request: ApiRequest = {
  method: "DELETE",
  path: "/api/v1/clients/m%C3%BCller?x=1",
  contentType: "application/json",
  accept: "text/plain",
  body: Buffer.from("{}"),
  principal: "key ops",
  role: "administrator"
}

let network: MemoryNetwork
let peers: { readonly [name in "a" | "b"]: PeerRequests }
let requests: { readonly [name in "a" | "b"]: ApiRequests }

const start = () => {
  network = new MemoryNetwork({ queueBytes: 512 * 1024 })
  const part = (name: string) => {
    const node = network.node(name)
    const made = new PeerRequests({ bus: node, now: () => network.now, post: (task) => (queueMicrotask(task), true) })
    node.add(made)
    return made
  }
  peers = { a: part("a"), b: part("b") }
  requests = { a: new ApiRequests(peers.a), b: new ApiRequests(peers.b) }
  network.connect("a", "b")
}
beforeEach(() => start())

/** Lets time pass until the response is there. */
const settled = async <A>(response: Promise<A>): Promise<A> => {
  let isOver = false
  void response.finally(() => isOver = true)
  while (!isOver) {
    network.advance(10)
    await new Promise((resolve) => setImmediate(resolve))
  }
  return response
}

const ok = (body: Uint8Array): ApiResponse => ({ status: 200, headers: [["content-type", "text/plain"]], body })

describe("requests between nodes", () => {
  it("arrive as they were sent, and so does a response of many frames", async () => {
    const long = Buffer.alloc(3_000_000, "0123456789abc")
    const got: Array<unknown> = []
    requests.b.respond.set((asked, limitMillis) => {
      got.push({ ...asked, body: String(asked.body) }, limitMillis)
      return Promise.resolve(ok(long))
    })
    const response = await settled(requests.a.ask("b", request, 60_000))
    assert.deepStrictEqual(got, [{ ...request, body: "{}" }, 60_000])
    assert.deepInclude(response, { status: 200, headers: [["content-type", "text/plain"]] })
    assert.isTrue(long.equals((response as ApiResponse).body))
  })

  it("wait beyond their limit for a node that is at work", async () => {
    const before = network.now
    requests.b.respond.set(async () => {
      while (network.now < before + 7_000) await new Promise((resolve) => setImmediate(resolve))
      return ok(Buffer.from("x"))
    })
    assert.deepInclude(await settled(requests.a.ask("b", request, 2_000)), { status: 200 })
  })

  it.each([0, 3_000])("end within their limit if the other node freezes after %i ms", async (millis) => {
    const frozenAt = network.now + millis
    requests.b.respond.set(async () => {
      while (network.now < frozenAt) await new Promise((resolve) => setImmediate(resolve))
      network.stall("b", "a")
      return ok(Buffer.from("x"))
    })
    assert.deepStrictEqual(await settled(requests.a.ask("b", request, 2_000)), { reason: "it did not respond in time" })
    assert.isAtMost(network.now - frozenAt, 2_200)
  })

  it("end 6 s after their limit if the work never ends, and a late response changes nothing", async () => {
    let respondLate: (response: ApiResponse) => void = () => {}
    let respond = () => new Promise<ApiResponse>((resolve) => respondLate = resolve)
    requests.b.respond.set(() => respond())
    const before = network.now
    assert.deepStrictEqual(await settled(requests.a.ask("b", request, 2_000)), { reason: "it did not respond in time" })
    assert.closeTo(network.now - before, 8_000, 200)
    respondLate(ok(Buffer.from("late")))
    respond = () => Promise.resolve(ok(Buffer.from("second")))
    const next = await settled(requests.a.ask("b", request, 2_000)) as ApiResponse
    assert.strictEqual(String(next.body), "second")
  })

  it("do not time out because of a pause of the node that asks", async () => {
    requests.b.respond.set(() => Promise.resolve(ok(Buffer.from("x"))))
    network.advance(200)
    const response = requests.a.ask("b", request, 2_000)
    await new Promise((resolve) => setImmediate(resolve))
    network.now += 10_000
    peers.a.tick()
    assert.deepInclude(await settled(response), { status: 200 })
  })

  it("are not carried out by a node that stood still until nobody waited", async () => {
    const done: Array<string> = []
    requests.b.respond.set(({ path }) => {
      done.push(path)
      return Promise.resolve(ok(Buffer.from("x")))
    })
    network.stall("a", "b")
    const late = requests.a.ask("b", { ...request, path: "/late" }, 2_000)
    assert.deepStrictEqual(await settled(late), { reason: "it did not respond in time" })
    const next = requests.a.ask("b", { ...request, path: "/next" }, 60_000)
    await new Promise((resolve) => setImmediate(resolve))
    network.resume("a", "b")
    assert.deepInclude(await settled(next), { status: 200 })
    assert.deepStrictEqual(done, ["/next"])
  })

  it("end at once if there is no link, or if it breaks", async () => {
    assert.deepStrictEqual(await settled(requests.a.ask("c", request, 2_000)), { reason: "there is no link to it" })
    requests.b.respond.set(() => {
      network.disconnect("a", "b")
      return Promise.resolve(ok(Buffer.from("nobody waits")))
    })
    assert.deepStrictEqual(await settled(requests.a.ask("b", request, 2_000)), { reason: "the link to it broke" })
  })

  it("get 503 above the number that a node serves at the same time, and 500 after a defect", async () => {
    const waiting: Array<(response: ApiResponse) => void> = []
    let serve = () => new Promise<ApiResponse>((resolve) => waiting.push(resolve))
    requests.b.respond.set(() => serve())
    const all = Array.from({ length: maxForPeer + 1 }, () => requests.a.ask("b", request, 60_000))
    assert.deepInclude(await settled(all[maxForPeer] ?? all[0]!), { status: 503 })
    assert.strictEqual(waiting.length, maxForPeer)
    for (const respond of waiting) respond(ok(Buffer.from("x")))
    for (const response of await settled(Promise.all(all.slice(0, -1)))) assert.deepInclude(response, { status: 200 })
    serve = () => Promise.reject(new Error("broken"))
    assert.deepInclude(await settled(requests.a.ask("b", request, 60_000)), { status: 500 })
  })

  it("of more than a frame are refused", async () => {
    const long = { ...request, body: Buffer.alloc(300_000) }
    assert.deepStrictEqual(await settled(requests.a.ask("b", long, 2_000)), {
      reason: "the request is too long to be passed on"
    })
  })
})

describe("requests with a name", () => {
  const echo = requestKind<string, string>("echo", { limitMillis: 60_000 })

  it("arrive in order, also if they are longer than the queue of the link", async () => {
    const long = "0123456789abc".repeat(100_000)
    const lengths: Array<number> = []
    peers.b.serve(echo, (text, { peer }) => {
      lengths.push(text.length)
      return peer + text
    })
    const results = await settled(Promise.all([peers.a.ask(echo, "b", long), peers.a.ask(echo, "b", "x")]))
    assert.deepStrictEqual(results, [{ response: `a${long}` }, { response: "ax" }])
    assert.deepStrictEqual(lengths, [long.length, 1])
  })

  it("are unsupported by a node that does not serve them", async () => {
    assert.deepInclude(await settled(peers.a.ask(echo, "b", "x")), { error: "unsupported" })
  })

  it("fail with the error of their handler", async () => {
    peers.b.serve(echo, () => Promise.reject(new Error("broken")))
    const result = await settled(peers.a.ask(echo, "b", "x"))
    assert.deepStrictEqual(result, { error: "failed", reason: "the request failed: Error: broken" })
  })
})
