import { idTokensUsed, tokenClaimMissing, tokenKeysStale } from "../../../../src/access/alerts.ts"
import { onlyTokens, startProvider } from "../../../access/authentication/provider.ts"
import { eventually } from "../../../support/eventually.ts"
import { fromToml } from "../../../support/fromToml.ts"
import type { Cause, Caused } from "../Cause.ts"

const loggingIn = (settings: string, claims: object, caused: Caused): Cause["cause"] => async ({ start }) => {
  const provider = await startProvider()
  const inner = await start(fromToml(onlyTokens + provider.toml(settings)))
  await inner.connect(5, { username: "x", password: Buffer.from(await provider.token(claims)) })
  return caused
}

export const causes: ReadonlyArray<Cause> = [{
  kind: tokenClaimMissing,
  cause: loggingIn(`claim_acl = "mqtt.acl"`, {}, { subject: "auth_jwt.claim_acl", message: /no claim mqtt\.acl/ })
}, {
  kind: idTokensUsed,
  cause: loggingIn("", { typ: "ID" }, { subject: "auth_jwt.id_tokens", message: /ID token/ })
}, {
  kind: tokenKeysStale,
  cause: async ({ start }) => {
    const provider = await startProvider()
    provider.outage = { status: 503 }
    const { lines } = await start(fromToml(onlyTokens + provider.toml()))
    const end = () => {
      provider.outage = undefined
      return eventually("it has the keys", () => lines.some((line) => line.startsWith("keys for JWT fetched")))
    }
    return { subject: "auth_jwt.issuer", message: /status 503\. Without keys, all its tokens are refused/, end }
  }
}]
