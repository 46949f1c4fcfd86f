// A CONNECT that a later one of its client supersedes before its CONNACK.
import { expect, it, onTestFinished } from "vitest"
import { ReasonCode } from "../../../src/mqtt/ReasonCode.ts"
import { eventually } from "../../support/eventually.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { TestClient } from "../../support/TestClient.ts"

it.each([4, 5])("is nobody's fault, so it locks no client of MQTT %i out", async (version) => {
  const { broker, stop } = await startInnerBroker()
  onTestFinished(stop)
  broker.sessions.request = ({ connection }) => {
    connection.post({ _tag: "Close", reasonCode: ReasonCode.SessionTakenOver, reason: "taken over" })
    return true
  }
  const client = await TestClient.open(broker.addresses[0].port, version)
  onTestFinished(() => client.drop())
  client.sendConnect({ clientId: "meter" })
  const events = () => broker.log.history.ofClient("meter").map(({ info }) => info)
  await eventually("the event", () => events().length > 0)
  expect(events()).toMatchObject([{ event: "refused", blame: "nobody" }])
})
