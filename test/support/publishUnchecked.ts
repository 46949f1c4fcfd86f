// Puts a message into a broker behind the checks of its entrances, as a store or a node of an earlier release does.
import { brokerSource } from "../../src/broker/publish/Source.ts"
import { Message } from "../../src/mqtt/Message.ts"
import type { InnerBroker } from "./innerBroker.ts"

export const publishUnchecked = (
  { broker: { services: { publish, scheduler } } }: Pick<InnerBroker, "broker">,
  fields: Partial<Parameters<typeof Message.make>[0]> & { readonly topic: string }
): void => {
  const usual = { payload: "stored", qos: 1, retain: false, publisher: "old", properties: null } as const
  scheduler.enqueue({
    run: () => void publish(Message.make({ ...usual, now: scheduler.now, ...fields }), brokerSource)
  })
}
