// Parses `http.keys_file`: one key on each line, as key:secret or key:secret:role. EMQX uses the same format for its
// bootstrap file. Empty lines and lines that begin with # are ignored. Pure.
import type { FileError } from "../authenticators/passwordFileParser.ts"
import { type ApiKey, hashSecret, isKeyName, type KeyRole, keyRoles } from "./ApiKey.ts"

const roleOf = (text: string | undefined): KeyRole | undefined =>
  text === undefined || text === "" ? "administrator" : keyRoles.find((role) => role === text)

/** Nobody finds a longer secret by trying it over HTTP. */
const isGuessable = (secret: string): boolean => secret.length < 16 || new Set(secret).size < 8

/** `now` becomes the creation time of the keys, in ms since 1970. */
export const readKeysFile = (text: string, now: number) => {
  const keys = new Map<string, ApiKey>()
  const errors: Array<FileError> = []
  for (const [index, line] of text.split(/\r\n|\r|\n/).entries()) {
    const content = line.trim()
    if (content === "" || content.startsWith("#")) continue
    const error = (message: string) => errors.push({ line: index + 1, message })
    // A fourth part names scopes in EMQX. There are none here, and ignoring them would give the key more rights.
    const [name = "", secret, role, ...more] = content.split(":")
    const known = roleOf(role)
    if (secret === undefined || secret === "") error("expected key:secret or key:secret:role")
    else if (!isKeyName(name)) error("the name of a key has 1 to 64 letters, digits and . _ @ -")
    else if (known === undefined) error(`expected one of the roles ${keyRoles.join(", ")}`)
    else if (more.length > 0) error("scopes are not supported: give the key a role with fewer rights")
    else if (keys.has(name)) error(`the key ${name} is there twice`)
    else {
      const proof = { secretHash: hashSecret(secret), isGuessable: isGuessable(secret) }
      keys.set(name, { name, ...proof, role: known, topics: [], since: now, expiresAt: null })
    }
  }
  return { keys: [...keys.values()], errors }
}
