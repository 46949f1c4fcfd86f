// Reconnects once a second after a lost connection, as the mosquitto clients do.
import { setTimeout as sleep } from "node:timers/promises"
import type { BrokerAccess } from "../../manage/mqttClient/BrokerAccess.ts"
import { BrokerClient, type ClientSession, type ClientWatch } from "../../manage/mqttClient/BrokerClient.ts"
import { BrokerFailed } from "../../manage/mqttClient/BrokerFailed.ts"

const backoffMillis = 1_000

/** Gives up when `isOver`, or when the broker refuses the client. */
export const reconnect = async (
  broker: BrokerAccess,
  session: ClientSession,
  watch: ClientWatch,
  isOver: () => boolean
): Promise<BrokerClient> => {
  for (;;) {
    await sleep(backoffMillis)
    try {
      return await BrokerClient.connect(broker, session, watch)
    } catch (error) {
      if (isOver() || !(error instanceof BrokerFailed) || error.failure._tag === "Refused") throw error
    }
  }
}
