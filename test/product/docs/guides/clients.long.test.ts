// The pages about topics, sessions, limits and migration work as they stand there.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { expect } from "vitest"
import { mosquittoMissing } from "../../../support/Mosquitto.ts"
import { canRunGuides, Guide } from "./Guide.ts"

const withMosquitto = mosquittoMissing === undefined ? canRunGuides : { skip: true, ...canRunGuides }

const write = (guide: Guide, files: Readonly<Record<string, string>>): void => {
  for (const [name, text] of Object.entries(files)) {
    const file = path.join(guide.folder, name)
    fs.mkdirSync(path.dirname(file), { recursive: true })
    fs.writeFileSync(file, text)
  }
}

/** Starts Mosquitto with a retained message of ann, and defines the shell function `stop`. */
const oldBroker = (guide: Guide, settings: string, topic: string, stop: string) =>
  guide.shell(`mosquitto -c ${settings} &
    old=$!
    ${stop}() { kill $old; wait $old; }
    eventually mosquitto_pub -u ann -P PASSWORD -q 1 -r -t ${topic} -m kept`)

it("Mosquitto's users, access rules and retained messages move", withMosquitto, async () => {
  const guide = new Guide("docs/guides/from-mosquitto.md")
  write(guide, {
    "old/mosquitto.conf": `user root
persistence true
persistence_location ${guide.folder}/old/
include_dir /etc/mosquitto/conf.d
`,
    "old/conf.d/home.conf": "listener 1883\npassword_file /etc/mosquitto/passwd\nacl_file /etc/mosquitto/acl\n",
    "old/acl": "user ann\ntopic readwrite home/#\n"
  })
  // Only the guide's shell sees this mount.
  await guide.shell("mosquitto_passwd -c -b old/passwd ann PASSWORD; mount --bind old /etc/mosquitto")
  await oldBroker(guide, "/etc/mosquitto/mosquitto.conf", "home/lamp", "stop_mosquitto")
  const output = await guide.run()
  assert.include(output, "home/lamp kept")
  assert.notInclude(output, "CLOSED")
  await expect(guide.shell("emqttd pub --anonymous -t home/a -m 1")).rejects.toThrow("ends with 5")
  await expect(guide.shell("emqttd pub -u ann -P wrong -t home/a -m 1")).rejects.toThrow("ends with 4")
  assert.include(await guide.shell("emqttd pub -V 5 -q 1 -u ann -P PASSWORD -t a -m 1 || true"), "not authorized")
})

it("the settings, access rules and retained messages of EMQX move", withMosquitto, async () => {
  const guide = new Guide("docs/guides/from-emqx.md")
  write(guide, {
    "emqx/etc/emqx.conf": `node { name = "emqx@127.0.0.1", cookie = "secret", data_dir = "data" }\n`,
    "emqx/data/configs/cluster.hocon": `authentication = [{ mechanism = password_based, backend = built_in_database }]
authorization { no_match = deny, sources = [{ type = file, path = "data/authz/acl.conf" }] }
`,
    "emqx/data/authz/acl.conf": `{allow, {username, "ann"}, all, ["plant/#"]}.\n{deny, all}.\n`,
    "old.conf": "user root\nlistener 1883\nallow_anonymous true\n"
  })
  await oldBroker(guide, "old.conf", "plant/valve", "stop_old_broker")
  const output = await guide.run()
  assert.include(
    output,
    "no client can connect: users and a second HTTP service are not converted; write authentication.links"
  )
  assert.include(output, "plant/valve kept")
  await expect(guide.shell("emqttd pub --anonymous -t plant/a -m 1")).rejects.toThrow("ends with 5")
  assert.include(await guide.shell("emqttd pub -V 5 -q 1 -u ann -P PASSWORD -t a -m 1 || true"), "not authorized")
})

it("tenants have their own topics, sessions and quotas", canRunGuides, async () => {
  const guide = new Guide("docs/guides/tenants.md")
  assert.include(await guide.run("Suspend or remove a tenant"), "tenants/acme/plant/temp 21")
  await guide.shell("device pub -u acme/dev1 -P PASSWORD -q 1 -r -t tenants/globex/plant/temp -m 0")
  assert.include(await guide.shell("device sub -u globex/dev1 -P PASSWORD -t plant/temp -v -C 1"), "plant/temp 35")
  const subscribe = (tenant: string) =>
    guide.shell(`device sub -d -V 5 -u ${tenant}/dev1 -P PASSWORD $(printf -- '-t t%s ' {1..201}) -E`)
  assert.match(await subscribe("acme"), /Subscribed.* 151/)
  assert.notMatch(await subscribe("globex"), /Subscribed.* 151/)
  const shown = await guide.shell("emqttd ctl tenants show globex")
  assert.match(shown, /^defaults .*connections=100/m)
  assert.notInclude(shown, "subscriptions=200")
  assert.match(await guide.shell("cat usage.csv"), /,acme,/)
  await guide.run()
  await expect(guide.shell("device pub -u globex/dev1 -P PASSWORD -t a -m 1")).rejects.toThrow("ends with 4")
})

it("dead letters are exported and resent", canRunGuides, async () => {
  const guide = new Guide("docs/guides/dead-letters.md")
  assert.include(await guide.run(), "orders/7 paid\norders/8 shipped")
  assert.include(await guide.shell("cat letters.jsonl"), `"payload":"shipped"`)
  assert.notInclude(await guide.shell("emqttd ctl dead-letters list"), "ingest")
})

it("a delayed message arrives, and a cancelled one is gone", canRunGuides, async () => {
  const guide = new Guide("docs/guides/delayed-messages.md")
  assert.include(await guide.run(), "pump/set off")
  assert.notInclude(await guide.shell("emqttd ctl delayed list"), "/set")
})

it("a command is acknowledged, waits for a sleeping device, or expires", canRunGuides, async () => {
  const guide = new Guide("docs/guides/send-a-command.md")
  assert.match(await guide.run("Send it over HTTP"), /^gate-3 +acknowledged after \d+ ms$/m)
  assert.match(await guide.run("Follow a command to a sleeping device"), /"status":"acknowledged".*\n200$/m)
  await guide.shell(`mkdir node_modules && ln -s "$REPOSITORY/node_modules/mqtt" node_modules/`)
  const output = await guide.run()
  assert.match(output, /^valve-7 +queued: offline since/m)
  assert.match(output, /^exit code 3$/m)
  assert.include(output, `"changed": 40`)
  assert.notInclude(await guide.shell("emqttd sub -i valve-7 -c -q 1 -t valve-7/command -W 1 || true"), "flush")
})

it("a firmware image arrives in chunks, and the script stops if the device has left", canRunGuides, async () => {
  const guide = new Guide("docs/guides/firmware.md")
  assert.lengthOf((await guide.run()).match(/^pump-7 +acknowledged after/gm) ?? [], 5)
  const output = await guide.shell(`wait $!; sed -i s/60s/1s/ send-firmware.sh
    bash send-firmware.sh pump-7 image.bin 16384 || echo "exit code $?"`)
  assert.deepStrictEqual(output.match(/^(offset|exit code) \d+/gm), ["offset 16384", "exit code 3"])
})

it("Node-RED gets a user", canRunGuides, async () => {
  const guide = new Guide("docs/guides/node-red.md")
  await guide.run()
  assert.include(await guide.shell("emqttd ctl users list"), "node-red")
})

it("a missing device is found, and a stolen one is gone", canRunGuides, async () => {
  const guide = new Guide("docs/guides/devices.md")
  assert.include(await guide.run(), "Delete 1 retained message")
  assert.notInclude(await guide.shell("emqttd ctl devices list"), "meter-17")
})

it("the tests with the library pass on Node.js", canRunGuides, async () => {
  const guide = new Guide("docs/guides/test-with-library.md")
  // In place of `npm install`: the package's own bundle, without its types and the manual.
  await guide.shell(`package=$PWD/node_modules/emqttd
    mkdir -p "$package/packaging"
    cp "$REPOSITORY/package.json" "$package"
    cp -r "$REPOSITORY/packaging/npm" "$package/packaging"
    ln -s "$REPOSITORY/node_modules/mqtt" node_modules/
    (cd "$REPOSITORY" && node_modules/.bin/bun -e "
      import { writeBundle } from './scripts/release/npm/writeBundle.ts'
      await writeBundle('$package/dist/npm')")`)
  assert.include(await guide.run(), "fail 0")
})

it.for([
  ["docs/concepts/topics.md", "retained", "home/hall/temp"],
  ["docs/concepts/sessions.md", "sessions", "valve-7"]
])("%s makes an entry and deletes it", canRunGuides, async ([page = "", list, name = ""]) => {
  const guide = new Guide(page)
  await guide.shell("emqttd")
  assert.include(await guide.run(), name)
  assert.notInclude(await guide.shell(`emqttd ctl ${list} list`), name)
})

it("the commands for troubleshooting run", canRunGuides, async () => {
  const guide = new Guide("docs/operate/troubleshoot.md")
  await guide.shell("emqttd")
  await guide.run()
  assert.isTrue(fs.existsSync(path.join(guide.folder, "emqttd-diagnostics.json")))
  assert.include(await guide.shell("emqttd ctl log show"), "is ready")
})

it("the limits are valid, and a ban refuses its client", canRunGuides, async () => {
  const guide = new Guide("docs/operate/limits.md")
  await guide.run()
  await guide.shell("emqttd pub -i meter-17 -t a -m 1")
  await expect(guide.shell("emqttd pub -u bob -t a -m 1")).rejects.toThrow("ends with 5")
})
