// Logs in to a Kafka node with SASL: PLAIN (RFC 4616), SCRAM (RFC 5802) or OAUTHBEARER (RFC 7628).
import { randomBytes } from "node:crypto"
import { deriveKeys, hashOf, hmac } from "../../../base/platform/scram.ts"
import type { KafkaConnection } from "./KafkaConnection.ts"
import { failureOf, KafkaCode, KafkaFailed, kafkaFailed } from "./KafkaFailed.ts"
import type { KafkaTarget, OauthLogin, PasswordLogin } from "./KafkaTarget.ts"
import { TokenCache } from "./TokenCache.ts"
import { saslAuthenticate, saslHandshake } from "./wire.ts"

export type LogIn = (connection: KafkaConnection, millisLeft: () => number) => Promise<void>

interface Dialogue {
  readonly subject: string
  readonly millisLeft: () => number
  /** Sends a message, and returns the response. An error does not show `secret`. */
  readonly say: (message: string, secret?: string) => Promise<string>
}

const plain = async ({ password, username }: PasswordLogin, { say }: Dialogue): Promise<void> => {
  const secret = await password()
  await say(`\0${username}\0${secret}`, secret)
}

/** Kafka allows 4,096 to 16,384. */
const iterationRange = { least: 4_096, most: 1_000_000 }

/** Like Kafka, it does not apply SASLprep. */
const scram = async ({ mechanism, password, username }: PasswordLogin, { say, subject }: Dialogue): Promise<void> => {
  const kind = mechanism === "SCRAM-SHA-256" ? mechanism : "SCRAM-SHA-512"
  const secret = await password()
  const nonce = randomBytes(24).toString("hex")
  const first = `n=${username.replaceAll("=", "=3D").replaceAll(",", "=2C")},r=${nonce}`
  const challenge = await say(`n,,${first}`)
  const [, bothNonces = "", salt = "", count] = /^r=([^,]+),s=([^,]+),i=(\d+)(?:,|$)/.exec(challenge) ?? []
  const iterations = Number(count)
  if (!bothNonces.startsWith(nonce) || !(iterations >= iterationRange.least && iterations <= iterationRange.most)) {
    throw kafkaFailed("setting", `${subject}: its SCRAM challenge has a wrong nonce or number of iterations`)
  }
  const { clientKey, serverKey, storedKey } = await deriveKeys(kind, secret, Buffer.from(salt, "base64"), iterations)
  const last = `c=biws,r=${bothNonces}`
  const signed = `${first},${challenge},${last}`
  const sign = (key: Uint8Array) => Buffer.from(hmac(hashOf[kind].name, key, signed))
  const signature = sign(storedKey)
  const proof = Buffer.from(clientKey.map((byte, index) => byte ^ signature.readUInt8(index))).toString("base64")
  const [verifier] = (await say(`${last},p=${proof}`, proof)).split(",")
  if (verifier !== `v=${sign(serverKey).toString("base64")}`) {
    throw kafkaFailed("setting", `${subject}: the server does not prove that it knows the password`)
  }
}

const oauthBearer = (target: KafkaTarget, login: OauthLogin, signal: AbortSignal) => {
  const tokens = new TokenCache(target, login, signal)
  return async ({ millisLeft, say, subject }: Dialogue): Promise<void> => {
    const token = await tokens.get(millisLeft())
    try {
      const refusal = await say(`n,,\x01${[`auth=Bearer ${token}`, ...login.extensions].join("\x01")}\x01\x01`, token)
      if (refusal !== "") {
        throw failureOf(KafkaCode.SaslAuthenticationFailed, subject, refusal.replaceAll(token, "********"))
      }
    } catch (error) {
      if (error instanceof KafkaFailed && error.code === KafkaCode.SaslAuthenticationFailed) tokens.forget(token)
      throw error
    }
  }
}

/** The share of a SASL session after which a new connection takes over. */
const renewalShare = 0.8

/** Returns undefined without SASL. `signal` ends a request for a token. */
export const logInTo = (target: KafkaTarget, signal: AbortSignal): LogIn | undefined => {
  const { login } = target
  if (login === undefined) return undefined
  const converse = login.mechanism === "OAUTHBEARER"
    ? oauthBearer(target, login, signal)
    : (dialogue: Dialogue) => (login.mechanism === "PLAIN" ? plain : scram)(login, dialogue)
  return async (connection, millisLeft) => {
    const { subject } = connection
    const { errorCode, mechanisms } = await connection.send(saslHandshake(login.mechanism), millisLeft())
    if (errorCode !== 0) {
      throw failureOf(errorCode, subject, mechanisms.length === 0 ? null : `it offers ${mechanisms.join(", ")}`)
    }
    const say = async (message: string, secret = "") => {
      const sentAt = performance.now()
      const response = await connection.send(saslAuthenticate(Buffer.from(message)), millisLeft())
      if (response.errorCode !== 0) {
        const detail = secret === "" ? response.errorMessage : response.errorMessage?.replaceAll(secret, "********")
        throw failureOf(response.errorCode, subject, detail)
      }
      if (response.sessionLifetimeMs > 0n) {
        connection.renewAt = sentAt + Number(response.sessionLifetimeMs) * renewalShare
      }
      return response.authBytes.toString()
    }
    await converse({ subject, millisLeft, say })
  }
}
