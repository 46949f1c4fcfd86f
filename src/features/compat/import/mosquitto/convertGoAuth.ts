// Converts the plugin mosquitto-go-auth if its users are in a file and may use all topics, as in the Mosquitto app of
// Home Assistant. Plain code without I/O. Any back end of that plugin can grant a login, so leaving one out only loses users.
import type { Conversion } from "../Conversion.ts"
import { masked } from "./keys.ts"
import type { MosquittoLine } from "./Options.ts"
import type { Plugin } from "./sectionsOf.ts"

export const isGoAuth = (path: string): boolean => /go-auth[^/\\]*$/.test(path)

/** The app's own web server responds at these paths. It passes logins on to Home Assistant, and allows every topic. */
const ofApp: ReadonlyMap<string, string> = new Map([
  ["backends", "files,http"],
  ["files_acl_path", "/etc/mosquitto/acl"],
  ["http_host", "127.0.0.1"],
  ["http_port", "80"],
  ["http_getuser_uri", "/authentication"],
  ["http_superuser_uri", "/superuser"],
  ["http_aclcheck_uri", "/acl"]
])

/** These options do not decide who may do what. A hash names its own parameters. */
export const harmlessGoAuthOptions =
  /^(?:cache(?:_\w+)?|(?:auth|acl)_(?:cache|jitter)_seconds|log_\w+|retry_count|hasher(?!_salt_encoding)(?:_\w+)?)$/

/** Returns the line that names the password file, or undefined if emqttd cannot do the checks of the plugin. */
export const convertGoAuth = (to: Conversion, { line, options }: Plugin): MosquittoLine | undefined => {
  const isApp = [...ofApp].every(([key, value]) => options.get(key)?.value === value)
  const isKept = ([key, { value }]: readonly [string, MosquittoLine]): boolean =>
    key === "files_password_path" || harmlessGoAuthOptions.test(key) || (isApp && ofApp.has(key)) ||
    (key === "backends" && value === "files") || (key === "hasher_salt_encoding" && value === "base64")
  const others = [...options].filter((option) => !isKept(option))
  for (const [, other] of others) to.note(masked(other), "no equivalent")
  const [backends, file] = [options.get("backends"), options.get("files_password_path")]
  if (others.length > 0 || backends === undefined || file === undefined) {
    to.note(line, "the import converts this plugin only with a password file and no ACL. See authentication.links.")
    if (backends !== undefined && /\bhttp\b/.test(backends.value)) {
      const mode = options.get("http_response_mode")
      const format = mode?.value === "json" || mode?.value === "text" ? "go_auth" : "status"
      to.note(mode ?? backends, `to ask the same HTTP service, set auth_http.response_format = "${format}"`)
    }
    return undefined
  }
  if (isApp) {
    to.note(
      backends,
      `only the users in ${file.value} are kept. Home Assistant's own users cannot log in: add them with emqttd passwd`
    )
    to.note(
      line,
      "as in the Mosquitto app of Home Assistant, each user may use all topics, unless there is an acl_file"
    )
  }
  return file
}
