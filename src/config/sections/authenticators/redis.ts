// `[auth_redis]`: users and access rules in Redis, with the original's three commands.
import { allowedTenants } from "../../grants.ts"
import { setting } from "../../table.ts"
import {
  address,
  authenticatorType,
  backendFields,
  clientRulesFields,
  passwordForm,
  template
} from "../authenticatorType.ts"

export const declaration = authenticatorType({
  database: "redis",
  hasRules: true,
  explanation: `
    The authenticator and the rule source "redis": users and rules in Redis or Valkey, under the keys of the Erlang
    emqttd. The commands may have %u, %c, %a, %C and %d as in [auth_postgres]. Each is one argument.`,
  fields: {
    url: setting("url", "URL", address(["redis", "rediss"], "redis://host:6379/0"), "")`
      The address of the Redis server. "redis://user@host:6379/0", "rediss://…" with TLS, or
      "…?socket=/run/redis.sock" for a socket file.`,
    ...backendFields,
    authCmd: setting("auth_cmd", "Password command", template, "HMGET mqtt_user:%u password")`
      Returns the password, or a list with password and salt. If the response is empty, the next authenticator is asked.`,
    passwordHash: setting("password_hash", "Password format", passwordForm, "plain")`
      The format of the stored password: as in [auth_postgres]. For "salt,sha256" and similar formats use "HMGET
      mqtt_user:%u password salt".`,
    tenantCmd: setting("tenant_cmd", "Tenant command", template, "")`
      The command for the client's tenant. For example "HGET mqtt_user:%u tenant"; "" = none. A client is rejected if the
      response names no tenant or several.`,
    allowedTenants,
    superCmd: setting("super_cmd", "Superuser command", template, "HGET mqtt_user:%u is_superuser")`
      The command that tells whether a client is a superuser. Sent after the correct password. 1 = the client is a
      superuser. "" = no request.`,
    aclCmd: setting("acl_cmd", "Command for access rules", template, "HGETALL mqtt_acl:%u")`
      The command for the access rules of a client. For { type = "redis" } in authorization.sources. Sent when a
      client first publishes or subscribes, and after each acl_refresh. Returns a hash of topics, each with 1
      (subscribe), 2 (publish) or 3 (both).`,
    ...clientRulesFields
  }
})

export type AuthRedisSettings = typeof declaration.defaults
