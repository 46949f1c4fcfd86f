// `[auth_redis]`: users and rules in Redis, with the original's three commands. Used by the authenticator "redis" and
// the rule source "redis".
import type { Fields } from "../table.ts"
import {
  backendDefaults,
  backendFields,
  type BackendSettings,
  clientRulesDefaults,
  clientRulesFields,
  type ClientRulesSettings,
  passwordForm,
  template
} from "./backend.ts"

export interface AuthRedisSettings extends BackendSettings, ClientRulesSettings {
  /** Returns the password, or a list with password and salt. */
  readonly authCmd: string
  /** How the database stores passwords. access/backends/PasswordForm.ts lists the forms. */
  readonly passwordHash: string
  /** Returns 1 for a superuser. "" = no request. */
  readonly superCmd: string
  /** Returns a hash of topics. */
  readonly aclCmd: string
}

export const authRedisDefaults: AuthRedisSettings = {
  ...backendDefaults,
  authCmd: "HMGET mqtt_user:%u password",
  passwordHash: "plain",
  superCmd: "HGET mqtt_user:%u is_superuser",
  aclCmd: "HGETALL mqtt_acl:%u",
  ...clientRulesDefaults
}

export const authRedis: Fields<AuthRedisSettings> = {
  ...backendFields(["redis", "rediss"], "redis://host:6379/0"),
  authCmd: ["auth_cmd", template],
  passwordHash: ["password_hash", passwordForm],
  superCmd: ["super_cmd", template],
  aclCmd: ["acl_cmd", template],
  ...clientRulesFields
}
