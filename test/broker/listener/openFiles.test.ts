// The limit of open files, shared between listeners: whatever they are, all sockets together stay below it.
import { assert, describe, it } from "@effect/vitest"
import { defaultListener, type ListenerSettings } from "../../../src/config/Settings.ts"
import { shareOpenFiles, withinShares } from "../../../src/broker/listener/openFiles.ts"
import { startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"

const listener = (changes: Partial<ListenerSettings> = {}): ListenerSettings => ({ ...defaultListener, ...changes })

describe("the shares of open files", () => {
  it.each([100, 256, 1024, 20_000, 1_048_576])("with a limit of %d all sockets stay below it", (limit) => {
    for (const type of ["tcp", "tls"] as const) {
      for (let count = 1; count <= 6; count++) {
        const listeners = Array.from({ length: count }, () => listener({ type }))
        const shares = shareOpenFiles(limit, listeners)
        const handshakes = type === "tcp" ? 0 : listeners.reduce(
          (sum, one) => sum + withinShares(one, shares).maxHandshakes,
          0
        )
        assert.isBelow(shares.connections + shares.refusals + handshakes, limit)
        assert.isAbove(shares.connections, (limit - 64) / 2)
      }
    }
  })

  it("warns for 1,024 files, but not for 20,000 or without a limit", () => {
    assert.isTrue(shareOpenFiles(1024, [listener()]).isLow)
    assert.isFalse(shareOpenFiles(20_000, [listener()]).isLow)
    assert.deepInclude(shareOpenFiles(Infinity, [listener()]), { connections: Infinity, isLow: false })
  })

  it("when all files are in use, a client of any listener gets the reason", async () => {
    const inner = await startInnerBrokerWithoutStore()
    try {
      await inner.connect(5)
      inner.broker.overload.openFiles = { connections: 1, refusals: 1 }
      const second = await inner.open(5)
      second.sendConnect({ clientId: "second" })
      await second.expectConnectRefused(0x97)
      assert.include(inner.lines.join("\n"), `{"limit":"limit of open files (ulimit -n)"}`)
    } finally {
      await inner.stop()
    }
  })
})
