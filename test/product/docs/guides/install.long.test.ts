// The pages on installing, first steps, Docker Compose, Home Assistant and Kubernetes.
import { assert, it } from "@effect/vitest"
import mqtt from "mqtt"
import * as fs from "node:fs"
import * as path from "node:path"
import { expect, onTestFinished } from "vitest"
import { writeArchives } from "../../../../scripts/release/archive.ts"
import { checksumsOf } from "../../../../scripts/release/checksums.ts"
import { targets } from "../../../../scripts/release/targets.ts"
import { projectRoot } from "../../../support/brokerCommand.ts"
import { eventually } from "../../../support/eventually.ts"
import { programAt } from "../../../support/serverProcess.ts"
import { brokerInShell } from "../../../support/Terminal.ts"
import { canRunGuides, Guide } from "./Guide.ts"
import { withDocker } from "./withDocker.ts"

it("installs a working broker with the script, and removes it", canRunGuides, async () => {
  const guide = new Guide("docs/start/install.md")
  const release = path.join(guide.folder, "release")
  const executable = path.join(guide.folder, "executable")
  fs.mkdirSync(release)
  fs.writeFileSync(executable, `#!/bin/sh\nexec ${brokerInShell} "$@"\n`)
  const { version } = JSON.parse(fs.readFileSync(path.join(projectRoot, "package.json"), "utf8"))
  for (const target of targets.filter(({ name }) => name.startsWith("linux-"))) {
    writeArchives(target, version, { executable, papers: [["LICENSE", "MIT"]] }, release)
  }
  fs.writeFileSync(path.join(release, "SHA256SUMS"), checksumsOf(release))
  await guide.shell(`
    cd release; cp "$REPOSITORY/scripts/install.sh" .
    curl() { :; }
    sh() { command sh "$@" --from . --skip-provenance --prefix "$HOME/.local"; }
    emqttd() { "$HOME/.local/bin/emqttd" "$@"; }`)
  assert.include(await guide.run("Uninstall"), `installed emqttd ${version}`)
  await guide.run()
  await guide.shell(`test ! -e "$HOME/.local/bin/emqttd"`)
})

it("delivers a first message, and retains one across a restart", canRunGuides, async () => {
  const guide = new Guide("docs/start/first-message.md")
  await guide.run("Keep the last value for new subscribers")
  await guide.shell("prints 'home/kitchen/temperature 21.5' 'cat received'")
  assert.include(await guide.run(), "home/hall/lamp on")
})

it("connects devices with a password, and none from the network without", canRunGuides, async () => {
  const guide = new Guide("docs/start/connect-a-device.md")
  await guide.run()
  await guide.shell(`ln -s "$REPOSITORY/node_modules" .`)
  assert.include(await guide.shell("node device.mjs"), "home/humidity 48")
  await guide.shell("prints 21.5 '/usr/bin/python3 device.py'")
  await guide.shell("ip address add 192.0.2.1/32 dev lo")
  await guide.shell("emqttd pub -h 192.0.2.1 -u bob -P PASSWORD -t a -m b")
  await expect(guide.shell("emqttd pub -h 192.0.2.1 -t a -m b")).rejects.toThrow("not authorized")
  assert.include(await guide.shell("emqttd ctl alerts list || true"), "refused")
})

/** Returns the status of a login to the dashboard. The password is a word of the shell. */
const logIn = (guide: Guide, password: string): Promise<string> =>
  guide.shell(`command curl -s -o /dev/null -w '%{http_code}' http://127.0.0.1:18083/login \\
    -H 'content-type: application/json' -d '{"name": "admin", "password": "'${password}'"}'`)

it("Compose starts a secured broker that keeps its data and its passwords", canRunGuides, async () => {
  const guide = await withDocker("docs/guides/docker.md")
  await guide.run("Persist data and update the image")
  assert.strictEqual(await logIn(guide, "$DASHBOARD_PASSWORD"), "204")
  assert.strictEqual(await logIn(guide, "$MQTT_PASSWORD"), "401")
  await expect(guide.shell("emqttd pub --anonymous -t a -m b")).rejects.toThrow("not authorized")
  await expect(guide.shell("emqttd pub -u ann -P wrong -t a -m b")).rejects.toThrow("refuses the connection")
  const visible = await guide.shell("docker compose logs; cat /proc/$container/{cmdline,environ}")
  for (const password of (await guide.shell("echo -n $MQTT_PASSWORD $DASHBOARD_PASSWORD")).split(" ")) {
    assert.notInclude(visible, password)
  }
  // It would hide a mounted config file.
  await guide.shell("test ! -e /var/lib/emqttd/emqttd.toml")

  await guide.run()
  await guide.shell("docker compose down; docker compose up -d --wait")
  assert.include(await guide.shell("docker compose logs"), "MQTT_PASSWORD and DASHBOARD_PASSWORD are ignored")
  await guide.shell("emqttd pub -u ann -P PASSWORD -t a -m b; emqttd pub -u bob -P PASSWORD -t a -m b")
  assert.strictEqual(await logIn(guide, "PASSWORD"), "204")

  await guide.shell("docker compose down -v; docker compose up -d --wait")
  await guide.shell(`emqttd pub -u ann -P "$(cat secrets/mqtt_password)" -t a -m b`)
})

it("Compose names a missing or unusable password, and starts once it is corrected", canRunGuides, async () => {
  const guide = await withDocker("docs/guides/docker.md")
  const failure = (change: string) =>
    guide.shell(`${change}; if docker compose up -d --wait; then false; fi; docker compose logs || true`)
  await guide.shell(`cp "$REPOSITORY/packaging/compose/compose.yaml" .`)
  assert.include(await failure(":"), "MQTT_PASSWORD is missing")
  assert.include(await failure("echo MQTT_PASSWORD=file://$PWD/secret >.env"), "DASHBOARD_PASSWORD is missing")
  assert.include(await failure("echo DASHBOARD_PASSWORD=short >>.env"), "MQTT_PASSWORD: the container has no file")
  assert.include(await failure("touch secret"), "secret is empty")
  const password = String.raw`p $HOME \n "%s`
  fs.writeFileSync(path.join(guide.folder, "secret"), `${password}\r\n`)
  assert.include(await failure("chmod 000 secret"), "user 1000 may not read")
  assert.match(await failure("chmod 644 secret"), /8 characters[^]*DASHBOARD_PASSWORD/)

  await guide.shell("echo DASHBOARD_PASSWORD=file://$PWD/secret >>.env; docker compose up -d --wait")
  await guide.shell(`emqttd pub -u mqtt -P '${password}' -t a -m b`)
  assert.strictEqual(await logIn(guide, `'${JSON.stringify(password).slice(1, -1)}'`), "204")

  // A restored backup has users, but not the mark of the first start.
  await guide.shell("docker compose down; rm /var/lib/emqttd/.initialized; echo other-one >secret")
  await guide.shell(`docker compose up -d --wait; emqttd pub -u mqtt -P '${password}' -t a -m b`)
})

it("carries discovery, birth and will of Home Assistant and Zigbee2MQTT", canRunGuides, async () => {
  const guide = await withDocker("docs/guides/home-assistant.md")
  await guide.run()
  const url = `mqtt://127.0.0.1:${await guide.expose(1883)}`
  const connect = async (options: mqtt.IClientOptions, ...filters: Array<string>) => {
    const client = await mqtt.connectAsync(url, { ...options, reconnectPeriod: 0 }, false)
    onTestFinished(() => void client.end(true))
    const seen: Array<string> = []
    client.on("message", (topic, payload) => seen.push(`${topic} ${payload.toString()}`))
    await client.subscribeAsync(filters)
    return { client, seen, gets: (line: string) => eventually(line, () => seen.includes(line)) }
  }
  const ofOverlay = (key: string) =>
    guide.shell(`printf '%s\\n' "\${zigbee2mqtt[@]}" | sed -n 's/^ZIGBEE2MQTT_CONFIG_MQTT_${key}=//p' | tr -d '\\n'`)
  const state = "zigbee2mqtt/bridge/state"
  const config = "homeassistant/light/0x00158d0001234567/light/config"
  const retained = { qos: 1, retain: true } as const
  const ofHome = {
    username: "homeassistant",
    password: await guide.shell("echo -n $MQTT_PASSWORD"),
    will: { topic: "homeassistant/status", payload: "offline" }
  }
  const discovery = ["homeassistant/+/+/config", "homeassistant/+/+/+/config", state]

  const zigbee = await connect(
    {
      username: await ofOverlay("USER"),
      password: await ofOverlay("PASSWORD"),
      will: { topic: state, payload: '{"state":"offline"}', ...retained }
    },
    "zigbee2mqtt/#",
    "homeassistant/#"
  )
  await zigbee.client.publishAsync(state, '{"state":"online"}', retained)
  await zigbee.client.publishAsync(config, '{"command_topic":"zigbee2mqtt/lamp/set"}', retained)
  await zigbee.client.publishAsync("tasmota/door", "forbidden", retained)

  const home = await connect(ofHome, ...discovery)
  await home.gets(`${state} {"state":"online"}`)
  await home.client.publishAsync("homeassistant/status", "online")
  await home.client.publishAsync("zigbee2mqtt/lamp/set", '{"state":"ON"}')
  await zigbee.gets("homeassistant/status online")
  await zigbee.gets('zigbee2mqtt/lamp/set {"state":"ON"}')
  home.client.stream.destroy()
  await zigbee.gets("homeassistant/status offline")
  zigbee.client.stream.destroy()
  await (await connect(ofHome, state)).gets(`${state} {"state":"offline"}`)

  await guide.shell("docker compose down; docker compose up -d")
  await (await connect(ofHome, ...discovery)).gets(`${config} {"command_topic":"zigbee2mqtt/lamp/set"}`)
  assert.notMatch(await guide.shell("ctl retained list"), /tasmota|sensor\/test/)
  await expect(connect({}, "#")).rejects.toThrow("Not authorized")
})

// test/product/helm/ checks the manifests and the pods. Here the broker gets the config file of the chart.
it("the chart's broker admits the new user, and no anonymous client", canRunGuides, async (context) => {
  context.skip(programAt("helm") === undefined, "helm not found: conda-forge has kubernetes-helm")
  const guide = new Guide("docs/guides/kubernetes.md")
  await guide.shell(`
    ln -s "$REPOSITORY" emqttd
    export EMQTTD_NODE__DATA_DIR=data
    helm() {
      command helm template "\${@:2}" | sed -n '/^  emqttd.toml: |/,/^[^ ]/s/^    //p' >emqttd.toml
      emqttd
    }
    kubectl() { if [ "$1" = exec ]; then while [ "$1" != -- ]; do shift; done; "\${@:2}"; fi; }`)
  assert.include(await guide.run(), "18083/login?token=")
  await expect(guide.shell("emqttd pub --anonymous -t a -m b")).rejects.toThrow("not authorized")
})
