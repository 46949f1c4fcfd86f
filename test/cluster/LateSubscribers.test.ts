// A member that a new peer names has missed messages only if it was in the cluster before.
import { assert, it } from "@effect/vitest"
import { LateSubscribers } from "../../src/cluster/routes/LateSubscribers.ts"

it("reports a remembered member, but not a new worker under the name of one that has left", () => {
  const missed: Array<string> = []
  const late = new LateSubscribers({
    routes: { onCurrent: { listen() {} }, hasDurable: () => false, numberOf: () => 0, table: { groupsOf: () => [] } },
    journal: { putRecordLazily() {} },
    hasMessages: () => true,
    remembered: new Set(["b", "c-1", "c-2"]),
    hadMessagesBefore: true,
    isSenior: () => false,
    onMissed: (member) => missed.push(member)
  })
  late.memberChanged("b", "dead")
  late.memberChanged("c-2", "left")
  for (const member of ["b", "c-2"]) late.named(member, "c-1")
  assert.deepStrictEqual(missed, ["b"])
})
