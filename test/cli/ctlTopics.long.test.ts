// `emqttd ctl topics list` with workers. The API has a row for each filter and worker, and ctl shows each filter once.
import { expect, it, onTestFinished } from "vitest"
import { oneRowPerFilter } from "../../src/manage/topics/ctl.ts"
import { WorkerNode } from "./WorkerNode.ts"

const row = (topic_filter: string, subscribers: number) => ({ topic_filter, subscribers, shared_subscribers: 0 })

it("adds up the rows that several workers have for one filter", () => {
  expect(oneRowPerFilter([row("a", 1), row("a", 2), row("b", 1)])).toEqual([row("a", 3), row("b", 1)])
})

it("shows each filter on one page, with the subscribers of all workers", async () => {
  const node = await WorkerNode.start()
  onTestFinished(() => node.close())
  const clients = await node.spread()
  const filters = ["a", "b", "c"]
  for (const client of clients) for (const filter of filters) await client.subscribe(filter, 0)
  const [a, b, c] = filters.map((filter) => row(filter, clients.length))
  for (const [order, pages] of [["asc", [[a, b], [c]]], ["desc", [[c, b], [a]]]] as const) {
    const list = ["topics", "list", "--limit", "2", "--order", order, "--json"]
    const first = JSON.parse((await node.ctl(...list)).stdout)
    const second = JSON.parse((await node.ctlInProcess(...list, "--after", first.next)).stdout)
    expect([first.topics, second.topics]).toEqual(pages)
    expect(second.next).toBeNull()
  }
})
