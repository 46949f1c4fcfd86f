// The secret from which SCRAM makes the salts of unknown users.
import { assert, it } from "@effect/vitest"
import { Scram } from "../../../src/access/scram/Scram.ts"

it("stores the secret of another node, so that both have the same one after a restart", () => {
  const stored = new Map<string, Uint8Array>()
  const putRecord = (_kind: string, key: string, value: Uint8Array) => stored.set(key, value).size
  const settings = { mechanisms: ["SCRAM-SHA-256"], iterations: 4096 } as const
  const scram = new Scram({ putRecord, deleteRecord: () => 0 }, settings, () => undefined, Uint8Array.of(1))
  scram.change(settings)
  assert.isTrue(scram.take("salts", Uint8Array.of(2)))
  assert.deepStrictEqual([...stored], [["salts", Uint8Array.of(2)]])
})
