// Reconnects once a second after a lost connection, as the mosquitto clients do.
import { BrokerClient, type ClientSession, type ClientWatch } from "../../bridge/client/BrokerClient.ts"
import { BrokerFailed } from "../../bridge/client/BrokerFailed.ts"
import type { BrokerAccess } from "../../bridge/client/BrokerAccess.ts"

const pauseMillis = 1_000

export const pause = (millis: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, millis))

/** Gives up when `isOver`, or when the broker refuses the client. */
export const reconnect = async (
  broker: BrokerAccess,
  session: ClientSession,
  watch: ClientWatch,
  isOver: () => boolean
): Promise<BrokerClient> => {
  for (;;) {
    await pause(pauseMillis)
    try {
      return await BrokerClient.connect(broker, session, watch)
    } catch (error) {
      if (isOver() || !(error instanceof BrokerFailed) || error.failure._tag === "Refused") throw error
    }
  }
}
