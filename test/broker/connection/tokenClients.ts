// Tokens, settings and requests for the tests of claims and renewals.
import { Redacted } from "effect"
import type { Settings } from "../../../src/config/Settings.ts"
import { bySecret, secret, sign } from "../../access/authentication/tokens.ts"
import type { ConnectOptions, TestClient } from "../../support/TestClient.ts"

export const hour = 3_600

export const tokenWith = async (claims: object = {}, seconds = hour, key = bySecret): Promise<Buffer> =>
  Buffer.from(await sign(key, { sub: "ann", exp: Math.floor(Date.now() / 1000) + seconds, ...claims }))

/** Only the stored access rules allow something. */
export const withTokens = (jwt: object = {}, authorization: object = {}) => (settings: Settings): Settings => ({
  ...settings,
  authentication: { ...settings.authentication, links: ["jwt"] },
  auth_jwt: { ...settings.auth_jwt, secret: Redacted.make(secret.toString()), ...jwt },
  authorization: {
    ...settings.authorization,
    sources: [{ type: "built_in", path: "" }],
    noMatch: "deny",
    ...authorization
  }
})

export const siteRule = { effect: "allow", topics: ["${claim:sites}/#"] }

/** The options of a client that uses the authentication method. */
export const byMethod = (authenticationData: Buffer | undefined, options: ConnectOptions = {}): ConnectOptions => ({
  clientId: "pump",
  ...options,
  properties: { authenticationMethod: "JWT", ...authenticationData && { authenticationData }, ...options.properties }
})

export const authWith = (authenticationData: Buffer, reasonCode = 0x19, authenticationMethod = "JWT") =>
  ({ cmd: "auth", reasonCode, properties: { authenticationMethod, authenticationData } }) as const

export const renew = async (client: TestClient, token: Buffer): Promise<void> => {
  client.send(authWith(token))
  await client.receive("auth", { reasonCode: 0, properties: { authenticationMethod: "JWT" } })
}

export const mayPublish = async (client: TestClient, topic: string): Promise<boolean> => {
  const messageId = client.nextPacketIdentifier()
  client.send({ cmd: "publish", topic, payload: "", qos: 1, dup: false, retain: false, messageId })
  return (await client.receive("puback", { messageId })).reasonCode !== 0x87
}

/** The will is retained, so a test sees it whenever it subscribes. */
export const willAt = (topic: string) => ({ topic, payload: Buffer.from("gone"), qos: 1, retain: true }) as const

/** The options of a client that sends its token as the password. */
export const login = async (clientId: string, claims: object) => ({
  clientId,
  username: "x",
  password: await tokenWith(claims)
})
