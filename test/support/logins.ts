// A broker that verifies user names, and also admits clients without one.
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { generatePassword } from "../../src/access/authentication/passwords/generatePassword.ts"
import { formatPasswordHash } from "../../src/access/authentication/passwords/PasswordHash.ts"
import type { Settings } from "../../src/config/Settings.ts"
import type { ConnectOptions } from "./TestClient.ts"

/** All users have this one. It is generated, so its check is fast. */
export const { hash, password } = generatePassword()

/** A password file has these users. Stored users log in too. */
const names = ["ann", "ann\u0301", "bob", "eve"]

export const withLogins = (settings: Settings): Settings => {
  const path = join(settings.node.dataDir, "passwords")
  mkdirSync(settings.node.dataDir, { recursive: true })
  writeFileSync(path, names.map((name) => `${name}:${formatPasswordHash(hash)}\n`).join(""), { mode: 0o600 })
  return {
    ...settings,
    access: { ...settings.access, anonymous: "loopback" },
    authentication: { ...settings.authentication, links: ["users", "password_file", "anonymous"] },
    auth_password_file: { path }
  }
}

export const asUser = (username: string | undefined): ConnectOptions =>
  username === undefined ? {} : { username, password: Buffer.from(password) }
