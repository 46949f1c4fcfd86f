import { expect, it } from "vitest"
import { nameOfNode, Receiver } from "../../../src/features/receipts/Receiver.ts"
import { viewOf } from "../../../src/features/receipts/view.ts"

it("a node that has not reported stays unknown until that outcome is committed, and is never queued", () => {
  const node = Object.assign(new Receiver(nameOfNode("b")), { batch: 2 })
  node.apply(0, "unreported")
  const receipt = { id: "r-1", publishedAt: 0, batch: 2, receivers: [node], unfollowed: 0 }
  const after = (committed: number) =>
    viewOf(receipt, { seesNames: false, isConfined: false }, {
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
