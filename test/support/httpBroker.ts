// A broker in this process with the HTTP API, an API key of each role, and the MQTT user ann.
import type { LoadedSettings } from "../../src/config/loadSettings.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { adminCall } from "./adminCall.ts"
import { type InnerBroker, startInnerBroker } from "./innerBroker.ts"

export const basic = (credentials: string) => ({
  authorization: `Basic ${Buffer.from(credentials).toString("base64")}`
})

export interface HttpBroker extends InnerBroker {
  /** Without a slash at the end. */
  readonly url: string
  /** The Authorization header of each role. */
  readonly as: Readonly<Record<"administrator" | "viewer" | "publisher" | "user", { authorization: string }>>
}

export const startHttpBroker = async (
  change: (settings: Settings) => Settings | LoadedSettings = (same) => same
): Promise<HttpBroker> => {
  const inner = await startInnerBroker((settings) =>
    change({
      ...settings,
      http: { ...settings.http, enabled: true, port: 0 },
      authentication: { ...settings.authentication, links: ["users"] }
    })
  )
  const keyOf = async (role: string) => {
    const { body } = await adminCall(inner, "POST", "/api/v1/keys/", { name: `${role}-key`, role })
    return basic(`${role}-key:${body.secret}`)
  }
  await adminCall(inner, "POST", "/api/v1/users/", { name: "ann", password: "secret" })
  return {
    ...inner,
    url: `http://127.0.0.1:${inner.broker.httpAddresses[0]?.port}`,
    as: {
      administrator: await keyOf("administrator"),
      viewer: await keyOf("viewer"),
      publisher: await keyOf("publisher"),
      user: basic("ann:secret")
    }
  }
}
