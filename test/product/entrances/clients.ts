// The MQTT clients of ann: over the listener, and through the test client of the dashboard.
import { TestClient } from "../../support/TestClient.ts"
import { openWire, upgradeRequest } from "../../support/Wire.ts"
import { ann, type Site } from "./Site.ts"

export type Connect = (site: Site, clientId: string) => Promise<TestClient>

export const overListener: Connect = (site, clientId) => site.at.connect(5, { ...ann, clientId })

export const overDashboard: Connect = async ({ at }, clientId) => {
  const headers = ["Sec-WebSocket-Protocol: mqtt", `Authorization: ${at.as.administrator.authorization}`]
  const upgrade = upgradeRequest("/dashboard/mqtt?listener=tcp", headers)
  const client = await TestClient.over((events) => openWire(Number(new URL(at.url).port), events, "ws", upgrade), 5)
  return client.connect({ ...ann, clientId })
}

/** Waits for the next packets, or for the end of the connection. */
export const awaitResponses = async (client: TestClient, packets: number): Promise<void> => {
  for (let left = packets; left > 0 && await client.nextOrClosed() !== undefined; left--);
}

/** Returns the payloads that a reader of a stream gets before the notice that its range is over. */
export const readToTheEnd = async (client: TestClient): Promise<ReadonlyArray<string>> => {
  const payloads: Array<string> = []
  for (;;) {
    const { payload, topic } = await client.receive("publish")
    if (topic === "$SYS/streams/all/end") return payloads
    payloads.push(String(payload))
  }
}
