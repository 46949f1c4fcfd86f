// The page of common questions: its commands, and what its answers say in words.
import { assert, it } from "@effect/vitest"
import mqtt from "mqtt"
import { expect, onTestFinished } from "vitest"
import { eventually } from "../../../support/eventually.ts"
import { canRunGuides, Guide } from "./Guide.ts"

const page = "docs/start/questions.md"

it("gives true answers on connections, passwords and permissions", canRunGuides, async () => {
  const guide = new Guide(page)
  const output = await guide.run("Which default username and password do I log in with after installing?")
  await guide.shell("ip address add 192.168.1.10/32 dev lo")
  await expect(guide.shell("emqttd pub -h 192.168.1.10 -i stranger -t a -m b")).rejects.toThrow("not authorized")
  assert.include(await guide.shell("emqttd ctl events stranger"), "refused")

  const withTls = "emqttd pub -h 192.168.1.10 --cafile emqttd-ca.crt -u ann -P PASSWORD -t a -m b"
  await expect(guide.shell(withTls)).rejects.toThrow()
  await guide.shell(/emqttd ctl config set .*/.exec(output)![0])
  await guide.shell(withTls)

  const browser = await mqtt.connectAsync(`ws://127.0.0.1:${await guide.expose(8083)}/mqtt`, {
    username: "ann",
    password: "PASSWORD",
    reconnectPeriod: 0
  })
  onTestFinished(() => void browser.end(true))
  browser.publish("cmd/#", "on")
  await eventually("the end of the connection", () => !browser.connected)

  await guide.run("How do I see which topics exist on the broker?")
  await guide.shell("emqttd pub -u meter-17 -P PASSWORD -V 5 -q 1 -r -t meter-17/kwh -m 42")
  assert.include(await guide.shell("emqttd sub -u bob -P PASSWORD -t 'meter-17/#' -C 1 -W 30"), "42")
  assert.include(await guide.shell("emqttd sub -u bob -P PASSWORD -t '#' -E"), "refuses the subscription")

  await guide.shell(`
    echo 'rules = [{ effect = "deny", action = "subscribe", topics = [{ eq = "#" }] }]' > acl.toml
    printf '[authorization]\\nsources = [{ type = "toml", path = "acl.toml" }]\\n' >> emqttd.toml
    emqttd ctl reload
    prints deny "emqttd acl test --user bob subscribe '#'"
    prints allow "emqttd acl test --user bob subscribe 'private/#'"`)
})

it("gives true answers on topics, delivery, bridges and backups", canRunGuides, async () => {
  const guide = new Guide(page)
  await guide.run()
  assert.notInclude(await guide.shell("emqttd ctl retained list"), "home/")
  assert.include(await guide.shell("emqttd ctl devices list"), "gate-3")
  assert.include(await guide.shell("emqttd sub -t '$s/1h/home/#' -v -C 1 -W 30"), "home/hall 21.5")

  const withoutCamera = await guide.shell(`
    emqttd sub -i app -c -q 1 -t 'home/#' -E
    emqttd pub -q 1 -t home/camera/door -m picture; emqttd pub -q 1 -t home/hall -m 22
    emqttd sub -i app -c -q 1 -t 'home/#' -T 'home/camera/#' -v -C 1 -W 30`)
  assert.strictEqual(withoutCamera, "home/hall 22\n")

  await guide.shell("emqttd pub -u ann -P PASSWORD -q 1 -r -t doors/front -m open")
  assert.include(await guide.shell("emqttd sub -V 5 -t 'doors/#' -F %P -C 1 -W 30"), "emqttd-sender-user:ann")

  await guide.shell(`
    mkdir central
    (cd central; EMQTTD_LISTENERS__WS__PORT=8084 EMQTTD_HTTP__PORT=18084 emqttd -p 1884)
    emqttd ctl reload
    prints connected 'emqttd ctl bridges list'
    emqttd pub -q 1 -r -t sensors/hall -m 19
    prints 'sensors/hall 19' "emqttd sub -p 1884 -t 'sensors/#' -v -C 1 -W 5"`)
  assert.notInclude(await guide.shell("(cd central; emqttd ctl subscriptions list)"), "sensors/")

  await guide.shell(
    "emqttd store backup card.sqlite; stop_broker; rm -r data; emqttd store restore card.sqlite; emqttd"
  )
  assert.include(await guide.shell("emqttd sub -u bob -P PASSWORD -t doors/front -C 1 -W 30"), "open")
})
