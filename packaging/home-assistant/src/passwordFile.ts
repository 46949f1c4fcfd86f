// Makes the broker's password file from the app's own users and the option `logins`.
import { pbkdf2Sync, randomBytes } from "node:crypto"
import * as fs from "node:fs"
import { replaceFile } from "./Container.ts"
import { StartRefused } from "./log.ts"
import type { Login } from "./Options.ts"

/** Mosquitto's app has the same two users. */
export type SystemPasswords = Readonly<Record<"homeassistant" | "addons", string>>

/** Home Assistant keeps the password of its first discovery, so these must never change. */
export const loadSystemPasswords = (file: string): SystemPasswords => {
  const generate = () => randomBytes(24).toString("hex")
  if (!fs.existsSync(file)) replaceFile(file, JSON.stringify({ homeassistant: generate(), addons: generate() }))
  return JSON.parse(fs.readFileSync(file, "utf8"))
}

/** A slow hash would protect nothing, because the same container has these passwords in plain text. */
const fastHash = (password: string): string => {
  const salt = randomBytes(16)
  const parts = [salt, pbkdf2Sync(password, salt, 1, 32, "sha256")]
  return `$pbkdf2-sha256$i=1$${parts.map((bytes) => bytes.toString("base64").replace(/=+$/, "")).join("$")}`
}

const errorOf = ({ password, password_pre_hashed, username }: Login, taken: Set<string>): string | undefined => {
  if (taken.has(username)) return "occurs twice, or is one of the app's own users"
  if (/^$|^[#\s]|\s$|[:\p{Cc}]/u.test(username)) {
    return `must not be empty, contain ":", begin with "#", or have white space at an end`
  }
  if (password === "") return "has no password"
  if (password_pre_hashed === true && !/^(?:PBKDF2)?\$[\w$+/=.,-]+$/.test(password)) {
    return "has password_pre_hashed, but its password is no hash"
  }
  return undefined
}

export const passwordFile = (system: SystemPasswords, logins: ReadonlyArray<Login>): string => {
  const lines = Object.entries(system).map(([name, password]) => `${name}:${fastHash(password)}:superuser\n`)
  const taken = new Set(Object.keys(system))
  for (const login of logins) {
    const { password, password_pre_hashed, username } = login
    const error = errorOf(login, taken)
    if (error !== undefined) throw new StartRefused(`option logins: the user ${JSON.stringify(username)} ${error}`)
    taken.add(username)
    lines.push(`${username}:${password_pre_hashed === true ? password : fastHash(password)}\n`)
  }
  return lines.join("")
}
