import { deadLettersDisplaced } from "../../../../src/features/deadLetters/alerts.ts"
import type { Cause } from "../Cause.ts"

export const causes: ReadonlyArray<Cause> = [{
  kind: deadLettersDisplaced,
  cause: async ({ start }) => {
    const inner = await start((settings) => ({
      ...settings,
      dead_letters: { ...settings.dead_letters, maxBytes: 1_024 }
    }))
    const properties = { sessionExpiryInterval: 86_400, maximumPacketSize: 100 }
    await (await inner.connect(5, { clientId: "display", properties })).subscribe("menu", 1)
    await (await inner.connect(5)).publish("menu", "x".repeat(2_000), { qos: 1 })
    return { message: /deleted 1 dead letter early, because .* dead_letters.max_size/ }
  }
}]
