// The guide has no commands, because its reader has no shell. This test runs those of the app against a real Mosquitto.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import { mosquittoMissing } from "../../../support/Mosquitto.ts"
import { canRunGuides, Guide } from "./Guide.ts"

const page = "docs/guides/home-assistant.md"
const read = (file: string) => fs.readFileSync(new URL(`../../../../${file}`, import.meta.url), "utf8")

it("the guide adds the options that Mosquitto's app lacks", () => {
  const keysIn = (yaml: string, pattern: RegExp) => [...yaml.matchAll(pattern)].map(([, key]) => key)
  const options =
    /^options:\n((?: .*\n)+)/m.exec(read("packaging/home-assistant/repository/emqttd/config.yaml"))?.[1] ?? ""
  const ofMosquitto = ["logins", "log_dest", "log_type", "require_certificate", "certfile", "keyfile", "customize"]
  const added = keysIn(/```yaml\n([^`]*)/.exec(read(page))?.[1] ?? "", /^(\w+):/gm)
  assert.sameMembers(keysIn(options, /^ {2}(\w+):/gm), [...ofMosquitto, ...added])
})

it("retained messages move after Mosquitto has given up its port, and it keeps them for the way back", {
  ...canRunGuides,
  ...mosquittoMissing === undefined ? {} : { skip: true }
}, async () => {
  // Only its shell is used.
  const guide = new Guide("docs/guides/from-mosquitto.md")
  const hash = "PBKDF2$sha512$1000$7CiSnN/q+CjoCs9r1CNUuA==$Rk72LNNxD9/y7co1r2JAurQGwg4DWNThtU73m037fNk="
  await guide.shell(`mosquitto_passwd -c -b old plug public; mosquitto_passwd -b old addons SECRET
    start_old() {
      printf '%s\\n' 'user root' 'persistence true' 'password_file old' "listener $1" >old.conf
      mosquitto -c old.conf & old=$!
      eventually mosquitto_pub -p $1 -u plug -P public -t ready -n
    }
    stop_old() { kill $old; wait $old; }
    start_old 1883
    mosquitto_pub -u plug -P public -q 1 -r -t homeassistant/switch/plug/config -m kept
    stop_old; start_old 11883
    umask 077; echo SECRET >secret; echo 'plug:${hash}' >logins
    printf '%s\\n' 'authentication.links = ["password_file"]' 'auth_password_file.path = "logins"' >emqttd.toml
    emqttd copy retained --from=127.0.0.1:11883 --user=addons --password-file=secret
    emqttd
    stop_old`)
  const retained = () => guide.shell("mosquitto_sub -u plug -P public -t 'homeassistant/#' -C 1 -W 60")
  assert.include(await retained(), "kept")
  await guide.shell("stop_broker; start_old 1883")
  assert.include(await retained(), "kept")
})
