// The guides about message rules, bridges, plugins and Sparkplug B do their jobs.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { onTestFinished } from "vitest"
import { certificates } from "../../../support/certificates.ts"
import { eventually } from "../../../support/eventually.ts"
import { freePort } from "../../../support/freePort.ts"
import { missingPostgres, postgresBinaries, PostgresServer } from "../../../support/PostgresServer.ts"
import { startSmtp } from "../../../support/SmtpServer.ts"
import { canRunGuides, Guide } from "./Guide.ts"

const startPostgres = async (guide: Guide) => {
  const port = await freePort()
  const access = ["local all all trust", "host all all 127.0.0.1/32 scram-sha-256"]
  const made = certificates()
  const files = { ca: made.file("ca.crt"), cert: made.file("server.crt"), key: made.file("server.key") }
  const server = PostgresServer.start({ ...files, port, access })
  onTestFinished(() => server.stop())
  await guide.forward(5432, port)
  await guide.shell(`export PATH=${postgresBinaries}:$PATH PGHOST=${server.directory} PGPORT=${port} PGUSER=emqttd`)
  return server
}

it.skipIf(missingPostgres !== undefined)(
  "Protobuf and CBOR reach PostgreSQL, a chart and a mail",
  canRunGuides,
  async () => {
    const guide = new Guide("docs/guides/payloads.md")
    await startPostgres(guide)
    const smtp = await startSmtp({ tls: "starttls", password: "PASSWORD" })
    await guide.forward(587, smtp.port)
    // The certificate of the mail server is for localhost.
    await guide.shell(`
    export NODE_EXTRA_CA_CERTS=${certificates().file("ca.crt")}
    emqttd() { command emqttd "\${@//mail.example.com/localhost}"; }`)
    await guide.run()
    assert.strictEqual(
      await guide.shell("psql plant -Atc 'SELECT room, temp FROM temps ORDER BY at'"),
      "fish|9.5\ndairy|4.5\n"
    )
    await eventually("a mail names the room", () => smtp.mails.some(({ text }) => text.includes("rooms/fish/pb")))
    assert.isFalse(smtp.mails.some(({ text }) => text.includes("rooms/dairy")))
  }
)

it.skipIf(missingPostgres !== undefined)("PostgreSQL gets rows through an outage", canRunGuides, async () => {
  const guide = new Guide("docs/guides/postgresql.md")
  const server = await startPostgres(guide)
  await guide.run()

  server.pause()
  await guide.shell(`emqttd pub -t "sensors/');DROP TABLE temps;--" -q 1 -m '{"temp": 7}'; stop_broker KILL`)
  server.resume()
  await guide.shell(`emqttd; prints DROP "psql plant -c 'TABLE temps'"`)
  assert.strictEqual(
    await guide.shell("psql plant -Atc 'SELECT sensor, temp FROM temps ORDER BY at'"),
    "hall|21.5\n');DROP TABLE temps;--|7\n"
  )
})

it("the webhook gets the matching message, and the events of a client", canRunGuides, async () => {
  const guide = new Guide("docs/guides/webhook.md")
  await guide.run()
  assert.notInclude(await guide.shell("emqttd check"), "warning")
  const calls = fs.readFileSync(path.join(guide.folder, "calls.log"), "utf8")
  assert.notInclude(calls, "sensors/hall")
  assert.match(calls, /meter-17","event":"client.connected".*\n.*meter-17","event":"client.disconnected"/)
})

it("message rules convert and split messages", canRunGuides, async () => {
  const output = await new Guide("docs/guides/republish.md").run()
  for (const line of ["fahrenheit/hall 77", "meters/a 3", "meters/b 5"]) assert.include(output, line)
})

it("the bridge carries messages through an outage and a crash, and brings commands", canRunGuides, async () => {
  const guide = new Guide("docs/guides/edge-bridge.md")
  // The page has two machines. Here they share one, so the cloud keeps only its TLS port.
  await guide.shell(`
    cloud_ports() { export EMQTTD_LISTENERS__TCP__PORT=1884 EMQTTD_LISTENERS__WS__PORT=8084 EMQTTD_HTTP__PORT=18084; }
    default_ports() { unset "\${!EMQTTD_@}"; }`)
  const output = await guide.run()
  assert.match(output, /^cloud +\S+ +\S+ +\S+ +3 .*waiting/m)
  assert.include(output, [1, 2, 3].map((n) => `plant-1/sensors/hall ${n}\n`).join(""))
  await guide.shell(`
    emqttd pub -p 1884 -u ann -P PASSWORD -t plant-1/commands/pump -m on -q 1 -r
    prints 'commands/pump on' "emqttd sub -t 'commands/#' -v -C 1"`)
  assert.match(await guide.shell("echo wrong > cloud-password; emqttd bridge test cloud || echo $?"), /FAILED[^]*69\n$/)
})

it("the plugin changes, drops and refuses messages", canRunGuides, async () => {
  const guide = new Guide("docs/guides/plugins.md")
  await guide.run()
  const publish = "emqttd pub -V 5 -d -t sensors/hall -q 1 -r -m"
  assert.include(await guide.shell(`${publish} '{"humidity": 120}'`), "RC:0")
  assert.include(await guide.shell(`${publish} '{}' || true`), "RC:131")
  assert.include(await guide.shell("emqttd sub -t sensors/hall -C 1"), `"humidity":40`)
})

it("Sparkplug metrics get their names, also after a restart", canRunGuides, async () => {
  const guide = new Guide("docs/guides/sparkplug.md")
  await guide.run()
  await guide.shell(`
    emqttd pub -t plant/boiler/Temperature -q 1 -r -n
    emqttd
    base64 -d <<< COj/pfnBMhIJEAEgCWUzM5JCGAE= | emqttd pub -t spBv1.0/plant/DDATA/edge-1/boiler -q 1 -s
    prints 'plant/boiler/Temperature 73.1' "emqttd sub -t 'plant/#' -v -C 1"`)
})
