import { payloadInvalid } from "../../../../src/features/payloads/alerts.ts"
import type { Cause } from "../Cause.ts"

const rooms = {
  name: "rooms",
  topics: ["rooms/+"],
  format: "cbor",
  proto: [],
  message: "",
  schema: "",
  invalid: "deliver"
}

export const causes: ReadonlyArray<Cause> = [{
  kind: payloadInvalid,
  cause: async ({ start }) => {
    const inner = await start((settings) => ({ ...settings, payloads: [rooms] }))
    await (await inner.connect(5, { clientId: "cellar" })).publish("rooms/4", `{"temp":9.5}`, { qos: 1 })
    return {
      subject: "rooms",
      message: /^The payload from cellar on rooms\/4 is invalid: it cannot be read as CBOR: it looks like JSON/
    }
  }
}]
