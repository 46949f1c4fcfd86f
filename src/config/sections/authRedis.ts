// `[auth_redis]`: users and access rules in Redis, with the original's three commands. Used by the authenticator and
// the source of access rules "redis".
import { section, setting } from "../table.ts"
import { address, backendFields, clientRulesFields, passwordForm, template } from "./backend.ts"

export const authRedis = section({
  isLive: true,
  explanation: `
    The authenticator and the rule source "redis": users and rules in Redis or Valkey, under the original's keys. The
    commands may have %u, %c, %a, %C and %d as in [auth_postgres]. Each is one argument.`,
  fields: {
    url: setting("url", address(["redis", "rediss"], "redis://host:6379/0"), "")`
      "redis://user@host:6379/0", "rediss://…" with TLS, or "…?socket=/run/redis.sock" for a socket file.`,
    ...backendFields,
    authCmd: setting("auth_cmd", template, "HMGET mqtt_user:%u password")`
      Returns the password, or a list with password and salt. If the response is empty, the next authenticator is asked.`,
    passwordHash: setting("password_hash", passwordForm, "plain")`
      As in [auth_postgres]. For "salt,sha256" and similar formats use "HMGET mqtt_user:%u password salt".`,
    superCmd: setting("super_cmd", template, "HGET mqtt_user:%u is_superuser")`
      Sent after the correct password. 1 = the client is a superuser. "" = no request.`,
    aclCmd: setting("acl_cmd", template, "HGETALL mqtt_acl:%u")`
      For { type = "redis" } in authorization.sources. Sent once, when a client first publishes or subscribes. Returns a
      hash of topics, each with 1 (subscribe), 2 (publish) or 3 (both).`,
    ...clientRulesFields
  }
})

export type AuthRedisSettings = typeof authRedis.defaults
