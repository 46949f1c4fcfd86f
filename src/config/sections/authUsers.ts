// `[auth_users]` and `[auth_scram]`: the users in the node's own store, and how they can authenticate without sending a
// password.
import { scramMechanisms } from "./scramMechanisms.ts"
import { choice, choiceList, integer } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const authUsers = section({
  isLive: true,
  explanation: `
    The users in the node's own store, which \`emqttd ctl users\` manages. They are used if authentication.links has
    "users", and for enhanced authentication.`,
  fields: {
    key: setting("key", choice(["user_name", "client_id"]), "user_name")`
      The field that identifies a user: "user_name" or "client_id".`,
    maxUsers: setting("max_users", integer(0, 10_000_000), 100_000)`
      Limit for \`emqttd ctl users add\`, {range}. Each user needs about 1 KB of memory.`
  }
})

export type AuthUsersSettings = typeof authUsers.defaults

export const authScram = section({
  isLive: true,
  explanation: `
    Enhanced authentication of MQTT 5 (RFC 5802, RFC 7677). A client proves that it knows the password of a user of
    [auth_users] without sending it. It can do so again while it is connected.`,
  fields: {
    mechanisms: setting("mechanisms", choiceList(scramMechanisms, () => true), [])`
      "SCRAM-SHA-1", "SCRAM-SHA-256" and "SCRAM-SHA-512". Empty = a CONNECT with an authentication method gets 0x8C Bad
      authentication method. A user can only use the methods that were in this list when the password was set. In the
      environment: "SCRAM-SHA-256, SCRAM-SHA-512".`,
    // RFC 7677, section 4: at least 4,096.
    iterations: setting("iterations", integer(4_096, 1_000_000), 15_000)`
      Rounds of the hash for new passwords, {range}. Each client must compute them. So must an attacker with a copy of
      the store, for each guess.`
  }
})
