import { assert, it } from "@effect/vitest"
import { fnv1a, mixed, rendezvousAmong } from "../../../src/base/std/hash.ts"

it("rendezvous hashing chooses as the released versions do, whatever the names have in common", () => {
  const workers = Array.from({ length: 53 }, (_, at) => `emqttd@10.0.0.1#${at + 1}`)
  for (
    const members of [workers, [...workers, "emqttd@10.0.0.2"], ["a", "ab", "abc"], ["x", "y"], ["😀", "😁"], ["one"]]
  ) {
    const choose = rendezvousAmong(members)
    for (let id = 0; id < 500; id++) {
      const scores = members.map((member) => mixed(fnv1a(member, fnv1a(`meter-${id}`))))
      assert.strictEqual(choose(`meter-${id}`), members[scores.indexOf(Math.max(...scores))])
    }
  }
})
