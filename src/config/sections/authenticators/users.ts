// `[auth_users]`: the users in the node's own store.
import { choice, integer } from "../../settingCodecs.ts"
import { setting } from "../../table.ts"
import { authenticatorType } from "../authenticatorType.ts"

export const declaration = authenticatorType({
  explanation: `
    The users in the node's own store, which \`emqttd ctl users\` manages. They are used if authentication.links has
    "users", and for enhanced authentication.`,
  checks: "stored_user",
  rightsFrom: "names_and_superuser",
  fields: {
    key: setting("key", "Identify users by", choice(["user_name", "client_id"]), "user_name")`
      The field that identifies a user: "user_name" or "client_id".`,
    maxUsers: setting("max_users", "Maximum users", integer(0, 10_000_000), 100_000)`
      The number of users that the store may have: the limit for \`emqttd ctl users add\`, {range}. Each user needs
      about 1 KB of memory.`
  }
})

export type AuthUsersSettings = typeof declaration.defaults
