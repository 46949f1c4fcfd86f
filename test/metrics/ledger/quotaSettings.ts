// Settings and steps for the tests of quotas. The users ann, bob and eve have the password "secret".
import { Effect } from "effect"
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import type { Broker } from "../../../src/app/Broker.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { sessionResources } from "../../../src/broker/session/SessionTallies.ts"
import { fromToml } from "../../support/fromToml.ts"
import type { ConnectOptions } from "../../support/TestClient.ts"
import { createHash } from "node:crypto"

const salt = Buffer.alloc(12)
const hash = `$6$${salt.toString("base64")}$${createHash("sha512").update("secret").update(salt).digest("base64")}`

/** `toml` has the keys of `[quotas]`. */
export const withQuotas = (toml: string) => (settings: Settings): Settings => ({
  ...settings,
  quotas: fromToml(`[quotas]\n${toml}`)(settings).settings.quotas
})

export const withUsers = (settings: Settings): Settings => {
  const path = join(settings.node.dataDir, "passwords")
  mkdirSync(settings.node.dataDir, { recursive: true })
  writeFileSync(path, ["ann", "bob", "eve"].map((name) => `${name}:${hash}\n`).join(""), { mode: 0o600 })
  const authentication = { ...settings.authentication, links: ["password_file"] as const }
  return { ...settings, authentication, auth_password_file: { path } }
}

/** Each of the users may take the session of another. */
export const withTakeovers = (settings: Settings): Settings =>
  withUsers({ ...settings, authentication: { ...settings.authentication, takeover: "anyone" } })

export const changeQuotas = (broker: Broker, toml: string) =>
  Effect.runPromise(broker.change(withQuotas(toml)(broker.currentSettings)))

export const login = (username: string, clientId: string): ConnectOptions => ({
  clientId,
  username,
  password: Buffer.from("secret")
})

export const durably = (username: string, clientId: string): ConnectOptions => ({
  ...login(username, clientId),
  clean: false,
  properties: { sessionExpiryInterval: 1_000 }
})

/** Connections, sessions and subscriptions. */
export const heldBy = ({ services }: Broker, user: string) =>
  sessionResources.map((resource) => services.tallies.tallyOf(resource).of(`user ${user}`))
