// `[auth_client_id_file]`, `[auth_password_file]` and `[auth_dynamic_security]`: files with the clients that may
// connect.
import { choice, filePath } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

const path = filePath("a path")

export const authClientIdFile = section({
  isLive: true,
  explanation: `
    The original's etc/clients.config: one client id a line, optionally with the address or network from which the
    client must connect: "sensor1", "sensor2 10.0.0.0/8". From another address it gets CONNACK 0x87 Not authorized (3.x:
    5). SIGHUP reads the file again.`,
  fields: {
    path: setting("path", path, "")`
      The path of the file; "" = none.`,
    unknown: setting("unknown", choice(["ignore", "deny"]), "ignore")`
      For a client id that is not in the file: "ignore" (the next authenticator is asked) or "deny", as in the
      original.`
  }
})

export type AuthClientIdFileSettings = typeof authClientIdFile.defaults

export const authPasswordFile = section({
  isLive: true,
  explanation: `
    Users and password hashes, one a line, as \`emqttd passwd\` and mosquitto_passwd write them: "user:hash".
    ":superuser" at the end marks a superuser, to whom no access rule applies. Hashes: PBKDF2 (SHA-256 and SHA-512),
    scrypt, argon2id (if the runtime supports it), bcrypt, Mosquitto's $6$ and $7$. A wrong password gets CONNACK 0x86
    (3.x: 4). If the user is not in the file, the next authenticator is asked. SIGHUP reads the file again; if it has an
    error, the old users stay.`,
  fields: {
    path: setting("path", path, "")`
      The path of the file; "" = none.`
  }
})

export const authDynamicSecurity = section({
  isLive: true,
  explanation: `
    The clients in dynamic-security.json of Mosquitto, with their password hashes. A disabled client gets CONNACK 0x87
    (3.x: 5), and so does one that is bound to another client id. The roles in the file apply if authorization.sources
    names it too. SIGHUP reads the file again; if it has an error, the old users stay.`,
  fields: {
    path: setting("path", path, "")`
      The path of the file; "" = none.`
  }
})
