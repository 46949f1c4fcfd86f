// `[auth_password_file]`: a file with users and password hashes.
import { filePath } from "../../settingCodecs.ts"
import { setting } from "../../table.ts"
import { authenticatorType } from "../authenticatorType.ts"

export const declaration = authenticatorType({
  explanation: `
    Users and password hashes, one a line, as \`emqttd passwd\` and mosquitto_passwd write them: "user:hash".
    ":superuser" at the end marks a superuser, to whom no access rule applies. Hashes: PBKDF2 (SHA-256 and SHA-512),
    scrypt, argon2id (if the runtime supports it), bcrypt, Mosquitto's $6$ and $7$, and those of mosquitto-go-auth.
    A wrong password gets CONNACK 0x86 (3.x: 4). If the user is not in the file, the next authenticator is asked. SIGHUP
    reads the file again; if it has an error, the old users stay.`,
  howToRevoke: "The broker cannot change its password file. Delete the user there, and reload.",
  rightsFrom: "names_and_superuser",
  fields: {
    path: setting("path", "Password file", filePath("a path"), "")`
      The file with users and password hashes, as emqttd passwd writes it. The broker asks the file only if
      authentication.links has "password_file".`
  }
})
