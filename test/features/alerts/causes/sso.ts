import { onTestFinished } from "vitest"
import { ssoFailing } from "../../../../src/access/alerts.ts"
import { send } from "../../../support/browserLogin.ts"
import { OidcProvider } from "../../../support/OidcProvider.ts"
import type { Cause } from "../Cause.ts"

export const causes: ReadonlyArray<Cause> = [{
  kind: ssoFailing,
  cause: async ({ start }) => {
    const provider = await OidcProvider.start()
    onTestFinished(() => provider.stop())
    provider.isDown = true
    const { broker } = await start((settings) => ({
      ...settings,
      http: { ...settings.http, enabled: true, port: 0 },
      sso: { ...settings.sso, issuer: provider.issuer, clientId: "dashboard", viewers: ["staff"] }
    }))
    const url = `http://127.0.0.1:${broker.httpAddresses[0]?.port}`
    await send("POST", `${url}/sso/login`, {}, { redirect_uri: `${url}/sso/callback` })
    return { message: /discovery has failed.*503/ }
  }
}]
