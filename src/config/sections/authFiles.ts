// `[auth_client_id_file]`, `[auth_password_file]` and `[auth_dynamic_security]`: files with the clients that may
// connect.
import type { Fields } from "../table.ts"
import { choice, filePath } from "../settingCodecs.ts"

export interface AuthClientIdFileSettings {
  /** A file in the format of the original's clients.config; "" = none. */
  readonly path: string
  /** The result for a client id that is not in the file. */
  readonly unknown: "ignore" | "deny"
}

export interface AuthPasswordFileSettings {
  /** A file written by mosquitto_passwd or `emqttd passwd`; "" = none. */
  readonly path: string
}

export interface AuthDynamicSecuritySettings {
  /** The file of Mosquitto's plugin "dynamic security"; "" = none. */
  readonly path: string
}

export const authClientIdFileDefaults: AuthClientIdFileSettings = { path: "", unknown: "ignore" }
export const authPasswordFileDefaults: AuthPasswordFileSettings = { path: "" }
export const authDynamicSecurityDefaults: AuthDynamicSecuritySettings = { path: "" }

const path = filePath("a path")

export const authClientIdFile: Fields<AuthClientIdFileSettings> = {
  path: ["path", path],
  unknown: ["unknown", choice(["ignore", "deny"])]
}

export const authPasswordFile: Fields<AuthPasswordFileSettings> = { path: ["path", path] }

export const authDynamicSecurity: Fields<AuthDynamicSecuritySettings> = { path: ["path", path] }
