import { expect, it } from "vitest"
import { Receipt } from "../../../src/features/receipts/Receipt.ts"
import { nameOfNode, Receiver } from "../../../src/features/receipts/Receiver.ts"
import { summaryOf } from "../../../src/features/receipts/view.ts"

it("a node that has not reported stays unknown until that outcome is committed, and is never queued", () => {
  const node = Object.assign(new Receiver(nameOfNode("b")), { batch: 2 })
  node.apply(0, "unreported")
  const receipt = Object.assign(new Receipt("r-1", undefined, 0), { batch: 2 })
  receipt.add(node)
  const after = (committed: number) =>
    summaryOf(receipt, {
      committed,
      isInDoubt: false,
      mayGetReceivers: false,
      isOver: false,
      isLinked: () => false,
      toSystemTime: (time) => time
    })
  expect(after(1)).toMatchObject({ is_final: false, counts: { queued: 0, unknown: 1 }, reasons: { node_absent: 1 } })
  expect(after(2)).toMatchObject({ is_final: true, status: "unconfirmed", reasons: { unreported: 1 } })
})

it("a late report of a moving copy does not take back that the message has expired", () => {
  const gate = new Receiver("gate")
  gate.apply("b", "queued")
  gate.apply("b", "expired")
  gate.apply("a", "queued")
  gate.apply("a", "moved")
  expect(gate.state).toBe("expired")
})

it("a second copy that waits on another node does not let a message in flight expire", () => {
  const gate = new Receiver("gate")
  gate.apply(25, "queued")
  gate.apply(25, "in_flight")
  gate.apply("a", "queued")
  gate.apply("a", "moved")
  expect(gate.state).toBe("in_flight")
})
