// The verdict on a new message, for each state of a queue and each policy.
import { expect, it } from "vitest"
import { admit, admitBytes } from "../../../src/broker/session/outgoing/admit.ts"

const empty = { capacity: 4, maxBytes: 100, closedBy: null, dropsQos0First: false, size: 0, qos0Size: 0, bytes: 0 }
const qos1 = { message: { qos: 1 }, route: { qos: 1 }, record: null }
const qos0 = { ...qos1, message: { qos: 0 } }
const downgraded = { ...qos1, route: { qos: 0 } }
const stored = { ...qos1, record: {} }
const disk = (size: number, excess = 0) => ({ size, excess, bytes: 50 })
const qos0First = (size: number, qos0Size: number) => ({ size, qos0Size, dropsQos0First: true })
const byKind = (size: number, qos0Size: number) => ({ size, qos0Size, capacity: Infinity, kindCapacity: 3 })

const byPolicy = (state, decide) =>
  ["drop_oldest_qos0_first", "drop_oldest", "drop_newest"].map((whenFull) => decide({ ...empty, ...state, whenFull }))

// The last two columns are the verdicts if the policy drops the oldest message, and if it drops the newest.
it.each([
  ["one place is free", { size: 3 }, null, qos1, "keep", "keep"],
  ["the queue is full", { size: 4 }, null, qos1, "dropOldest", "refuse"],
  ["the capacity is 0", { capacity: 0 }, null, qos1, "refuse", "refuse"],
  ["the surplus is too large", { closedBy: "queue.max_bytes" }, null, qos1, "refuseAtOnce", "refuseAtOnce"],
  ["QoS 0 gives way to QoS 1", qos0First(4, 1), null, qos1, "dropOldestQos0", "dropOldestQos0"],
  ["QoS 1 does not give way to QoS 0", qos0First(4, 0), null, qos0, "refuse", "refuse"],
  ["the QoS of the route counts", qos0First(4, 0), null, downgraded, "refuse", "refuse"],
  ["QoS 0 meets QoS 0", qos0First(4, 1), null, qos0, "dropOldest", "refuse"],
  ["QoS 1 meets QoS 1", qos0First(4, 0), null, qos1, "dropOldest", "refuse"],
  ["memory and disk leave a place", { size: 1 }, disk(2), stored, "keep", "keep"],
  ["stored messages fill the queue", qos0First(2, 1), disk(3), stored, "dropOldestStored", "refuse"],
  ["both kinds fill the queue", { size: 1, qos0Size: 1 }, disk(3), stored, "dropOldest", "refuse"],
  ["QoS 0 gives way to the backlog", qos0First(1, 1), disk(3), stored, "dropOldestQos0", "dropOldestQos0"],
  ["QoS 0 passes a full backlog", {}, disk(4), qos0, "keep", "keep"],
  ["QoS 0 is at its own limit", byKind(3, 3), null, qos0, "dropOldestOfKind", "refuseAtOnce"],
  ["stored messages are at their own limit", byKind(1, 0), disk(2), stored, "dropOldestOfKind", "refuseAtOnce"],
  ["dropped messages on disk do not count for a kind", byKind(1, 0), disk(2, 1), stored, "keep", "keep"],
  ["QoS 0 takes no place of stored messages", byKind(5, 3), null, stored, "keep", "keep"],
  ["stored messages take no place of QoS 0", byKind(5, 2), disk(9), qos0, "keep", "keep"]
])("%s", (_, state, backlog, arrival, oldest, newest) => {
  const verdicts = byPolicy(state, (queue) => admit(queue, backlog, arrival, queue.kindCapacity))
  expect(verdicts).toEqual([oldest, oldest, newest])
})

it.each([[20, "keep", "keep"], [21, "dropOldest", "refuse"]])("%i bytes come, and 20 fit", (bytes, oldest, newest) => {
  expect(byPolicy({ bytes: 30 }, (queue) => admitBytes(queue, disk(1), bytes))).toEqual([oldest, oldest, newest])
})
