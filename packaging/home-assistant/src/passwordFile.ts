// Makes the broker's password file from the app's own users and the option `logins`.
import { pbkdf2Sync, randomBytes } from "node:crypto"
import * as fs from "node:fs"
import { replaceFile } from "./Container.ts"
import { log } from "./log.ts"
import type { Login } from "./Options.ts"

/** Mosquitto's app has the same two users. */
export type SystemPasswords = Readonly<Record<"homeassistant" | "addons", string>>

/** Returns undefined for a damaged file. */
const parsePasswords = (text: string): SystemPasswords | undefined => {
  try {
    const { addons, homeassistant } = JSON.parse(text)
    return [addons, homeassistant].every((one) => typeof one === "string" && one !== "")
      ? { homeassistant, addons }
      : undefined
  } catch {
    return undefined
  }
}

/** Home Assistant keeps the password of its first discovery, so these change only if they are lost. */
export const loadSystemPasswords = (file: string): SystemPasswords => {
  if (fs.existsSync(file)) {
    const kept = parsePasswords(fs.readFileSync(file, "utf8"))
    if (kept !== undefined) return kept
    log("error", `${file} is damaged, so the app's own users get new passwords. Reconfigure the MQTT integration`)
  }
  const generate = () => randomBytes(24).toString("hex")
  const passwords = { homeassistant: generate(), addons: generate() }
  replaceFile(file, JSON.stringify(passwords))
  return passwords
}

/** A slow hash would protect nothing, because the same container has these passwords in plain text. */
const fastHash = (password: string): string => {
  const salt = randomBytes(16)
  const parts = [salt, pbkdf2Sync(password, salt, 1, 32, "sha256")]
  return `$pbkdf2-sha256$i=1$${parts.map((bytes) => bytes.toString("base64").replace(/=+$/, "")).join("$")}`
}

const errorOf = (login: Login, taken: Set<string>, unusableHashes: ReadonlyArray<string>): string | undefined => {
  const { password, password_pre_hashed, username } = login
  if (taken.has(username)) return "occurs twice, or is one of the app's own users"
  if (/^$|^[#\s]|\s$|[:\p{Cc}]/u.test(username)) {
    return `must not be empty, contain ":", begin with "#", or have white space at an end`
  }
  if (Buffer.byteLength(username) > 65_535) return "has too long a name"
  if (password === "") return "has no password"
  if (password_pre_hashed === true && (/[:\s]/.test(password) || unusableHashes.includes(password))) {
    return "has password_pre_hashed, but its password is no hash that the broker can check"
  }
  return undefined
}

/** An invalid login is left out with a warning. */
export const passwordFile = (
  system: SystemPasswords,
  logins: ReadonlyArray<Login>,
  unusableHashes: ReadonlyArray<string>
): string => {
  const lines = Object.entries(system).map(([name, password]) => `${name}:${fastHash(password)}:superuser\n`)
  const taken = new Set(Object.keys(system))
  for (const login of logins) {
    const { password, password_pre_hashed, username } = login
    const error = errorOf(login, taken, unusableHashes)
    if (error !== undefined) {
      log("warning", `option logins: the user ${JSON.stringify(username)} ${error}, so this login is skipped`)
      continue
    }
    taken.add(username)
    lines.push(`${username}:${password_pre_hashed === true ? password : fastHash(password)}\n`)
  }
  return lines.join("")
}
