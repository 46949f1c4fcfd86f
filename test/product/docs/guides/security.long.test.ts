// The guides about users, certificates and access rules.
import { assert, it } from "@effect/vitest"
import { spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as http from "node:http"
import type { AddressInfo, Server } from "node:net"
import * as path from "node:path"
import { json } from "node:stream/consumers"
import { onTestFinished } from "vitest"
import { makeCa, makeCertificate } from "../../../../src/broker/listener/certificates/makeCertificate.ts"
import { onlyIf } from "../../../support/applicable.ts"
import { pebbleMissing, preparePebble } from "../../../support/Pebble.ts"
import { missingPostgres, PostgresServer } from "../../../support/PostgresServer.ts"
import { Relay } from "../../../support/Relay.ts"
import { programAt } from "../../../support/serverProcess.ts"
import { missingSlapd, SlapdServer, suffix } from "../../../support/SlapdServer.ts"
import { canRunGuides, Guide } from "./Guide.ts"

const needs = (isThere: boolean) => ({ skip: !isThere, ...canRunGuides })
const has = (...programs: ReadonlyArray<string>) => programs.every((name) => programAt(name) !== undefined)

/** The output of a command that has to fail. */
const refusal = (guide: Guide, command: string) => guide.shell(`if ${command}; then false; fi`)

const write = (guide: Guide, name: string, text: string): string => {
  fs.writeFileSync(path.join(guide.folder, name), text)
  return path.join(guide.folder, name)
}

/** Writes the files that a public CA would give to the reader, and that CA. */
const certificateFor = (guide: Guide, host: string, caFile: string) => {
  const ca = makeCa(Date.now())
  const { certificate, key } = makeCertificate(ca, [host], Date.now())
  return {
    ca: write(guide, caFile, ca.certificate),
    cert: write(guide, "fullchain.pem", certificate),
    key: write(guide, "privkey.pem", key)
  }
}

const portOf = (server: Server): number => {
  onTestFinished(() => void server.close())
  return (server.address() as AddressInfo).port
}

/** An address of the guide's own network that the broker does not count as loopback. */
const outside = "192.0.2.1"
const addOutside = `ip address add ${outside}/32 dev lo`
const publish = "emqttd pub -t test -m hello -q 1"
const overTls = `${publish} -h broker.example.com --cafile emqttd-ca.crt`

it("Secure the broker", canRunGuides, async () => {
  const guide = new Guide("docs/start/secure.md")
  await guide.run("Allow or disable anonymous access")
  await guide.shell(`${addOutside}; ${publish}; ${publish} -h ${outside} -u bob -P PASSWORD`)
  assert.include(await refusal(guide, `${publish} -h ${outside}`), "not authorized")
  assert.include(await refusal(guide, `${overTls} -u ann -P wrong`), "wrong user name or password")
  await guide.run()
  assert.include(await refusal(guide, `${publish} --anonymous`), "not authorized")
  assert.include(await refusal(guide, `${publish} -h ${outside} -u bob -P PASSWORD`), "cannot connect")
  await guide.shell(`${overTls} -u bob -P PASSWORD`)
})

const hasMbedTls = spawnSync("cc", ["-E", "-"], { input: "#include <mbedtls/ssl.h>" }).status === 0

it("ESP32 and Tasmota with TLS", needs(hasMbedTls), async () => {
  const guide = new Guide("docs/guides/esp32-tasmota.md")
  await guide.run("Check the connection")
  const text = (value: string) => [0, value.length, ...Buffer.from(value)]
  const packet = (type: number, ...body: ReadonlyArray<number>) => [type, body.length, ...body]
  const connect = (user: string) =>
    packet(0x10, ...text("MQTT"), 4, 0xc2, 0, 0, ...text(user), ...text(user), ...text("PASSWORD"))
  const retain = (topic: string, payload: string) => packet(0x31, ...text(topic), ...Buffer.from(payload))
  const filters = ["cmnd/plug-1/#", "cmnd/tasmotas/#"].flatMap((filter) => [...text(filter), 0])
  const devices = {
    esp: [connect("esp-1"), retain("esp-1/status", "online")],
    plug: [
      connect("plug-1"),
      packet(0x82, 0, 1, ...filters),
      retain("tasmota/discovery/A0B1C2D3E4F5/config", "{}"),
      retain("cmnd/plug-2/POWER", "ON"),
      retain("tele/plug-1/LWT", "Online")
    ]
  }
  await guide.shell(
    `cc -o device "$REPOSITORY/test/broker/listener/tlsClients/mbedtls.c" -lmbedtls -lmbedx509 -lmbedcrypto`
  )
  for (const [name, packets] of Object.entries(devices)) {
    fs.writeFileSync(path.join(guide.folder, `${name}.in`), Buffer.from(packets.flat()))
    const cipher = name === "plug" ? "TLS-ECDHE-RSA-WITH-AES-128-GCM-SHA256" : ""
    await guide.shell(`./device 8883 broker.example.com emqttd-ca.crt '' '' '${cipher}' 3 <${name}.in >${name}.out &`)
  }
  await guide.run()
  await guide.shell(`prints cmnd/plug-1/POWERON 'tr -d "\\0" <plug.out'
    prints online 'emqttd sub -t esp-1/status -C 1 -W 5'
    prints {} 'emqttd sub -t tasmota/discovery/+/config -C 1 -W 5'`)
  assert.match(guide.brokerLogs, /denied.*cmnd\/plug-2\/POWER/)
})

it("Let's Encrypt", needs(!pebbleMissing), async () => {
  const guide = new Guide("docs/guides/lets-encrypt.md")
  const pebble = await preparePebble({})
  onTestFinished(pebble.remove)
  await pebble.start()
  const port = Number(new URL(pebble.directory).port)
  await guide.forward(port, port)
  await guide.expose(80, pebble.httpPort)
  const root = write(guide, "root.pem", pebble.root)
  await guide.shell(`export EMQTTD_ACME__DIRECTORY=${pebble.directory} EMQTTD_ACME__CA=${pebble.caFile}
    export SSL_CERT_FILE=${root} NODE_EXTRA_CA_CERTS=${root}`)
  await guide.run("Switch a running broker to ACME")

  const trusting = (ca: string) => `${publish} -h broker.example.com -u ann -P PASSWORD --cafile ${ca}`
  await guide.shell(`emqttd ctl config unset acme.domains acme.accept_terms listeners.tls
    eval "$(emqttd ctl certificates create broker.example.com | grep 'config set')"`)
  assert.include(await refusal(guide, trusting(root)), "unknown CA")
  await guide.run("Use an existing certificate from certbot")
  await guide.shell(`eventually ${trusting(root)}`)

  await guide.run()
  const { ca } = certificateFor(guide, "broker.example.com", "certbot-ca.pem")
  await guide.shell(`RENEWED_LINEAGE=$PWD ./emqttd-hook; ${trusting(ca)}`)
})

it("Mutual TLS", needs(has("openssl")), async () => {
  const guide = new Guide("docs/guides/mutual-tls.md")
  const meter = `${overTls} --cert meter-17.crt --key meter-17.key`
  await guide.run("Revoke a certificate")
  await refusal(guide, `${overTls} -u ann -P PASSWORD`)
  await guide.run("Use your own certificate authority")
  assert.include(await refusal(guide, meter), "not authorized")
  await guide.run()
  await guide.shell("emqttd ctl certificates client meter-18")
  await refusal(guide, meter.replaceAll("meter-17", "meter-18"))
})

it("Reset a forgotten password", canRunGuides, async () => {
  const guide = new Guide("docs/guides/forgotten-password.md")
  await guide.shell(`echo forgotten >old
    emqttd init --user ann --no-tls --account admin --account-password-file old <old
    emqttd`)
  const keyIn = (output: string) => /^grafana:\S+/m.exec(output)?.[0]
  const lost = keyIn(await guide.shell("emqttd ctl keys add grafana --role viewer"))
  const key = keyIn(await guide.run())
  assert.include(await refusal(guide, `${publish} -u ann -P forgotten`), "wrong user name or password")
  const status = (request: string) => guide.shell(`curl -s -o /dev/null -w '%{http_code}' ${request}`)
  const url = "http://127.0.0.1:18083"
  assert.strictEqual(await status(`-u '${lost}' ${url}/api/v1/status`), "401")
  assert.strictEqual(await status(`-u '${key}' ${url}/api/v1/status`), "200")
  const logIn = (password: string) => status(`--json '${JSON.stringify({ name: "admin", password })}' ${url}/login`)
  assert.strictEqual(await logIn("forgotten"), "401")
  assert.match(await logIn("PASSWORD"), /^20/)
})

it("Restrict topics with access rules", canRunGuides, async () => {
  const guide = new Guide("docs/guides/access-rules.md")
  await guide.run("Keep the ACL in a file")
  assert.include(await refusal(guide, "emqttd acl test --user bob publish devices/bob/a"), "deny")
  assert.include(await refusal(guide, "emqttd acl test --user bob subscribe '#'"), "deny")
  await guide.run()
  assert.include(await guide.shell(`${publish} -V 5 -u ann -P PASSWORD`), "not authorized")
})

it(
  "Log in with JWT, SQL or LDAP",
  needs(has("openssl", "psql", "redis-server") && !missingPostgres && !missingSlapd),
  async () => {
    const guide = new Guide("docs/guides/external-auth.md")
    const refusesWrongPassword = async () =>
      assert.include(await refusal(guide, `${publish} -u ann -P wrong`), "wrong user name or password")

    // bcrypt is slow on a busy machine.
    await guide.shell(`export EMQTTD_AUTHENTICATION__TIMEOUT=1m EMQTTD_CONNECTION__CONNECT_TIMEOUT=1m
    export EMQTTD_AUTH_POSTGRES__TIMEOUT=1m EMQTTD_AUTH_LDAP__TIMEOUT=1m EMQTTD_AUTH_HTTP__TIMEOUT=1m`)
    await guide.run("Authenticate against PostgreSQL or MySQL")
    assert.include(await guide.shell(`${publish} -V 5 -u ann -P "$token"`), "not authorized")
    await refusesWrongPassword()

    const postgres = PostgresServer.start()
    onTestFinished(() => postgres.stop())
    postgres.query("CREATE DATABASE mqtt")
    const relay = await Relay.start(path.join(postgres.directory, ".s.PGSQL.5432"))
    onTestFinished(() => relay.close())
    await guide.forward(5432, relay.port)
    await guide.shell("export PGHOST=localhost PGUSER=emqttd")
    await guide.run("Authenticate against LDAP")
    await refusesWrongPassword()

    const slapd = await SlapdServer.start(
      `dn: ou=people,${suffix}\nobjectClass: organizationalUnit\nou: people\n\n` +
        `dn: uid=ann,ou=people,${suffix}\nobjectClass: inetOrgPerson\nuid: ann\ncn: Ann\nsn: A\nuserPassword: PASSWORD\n`,
      certificateFor(guide, "ldap.example.com", "ldap-ca.crt")
    )
    onTestFinished(() => slapd.stop())
    await guide.forward(389, slapd.port)
    await guide.run("Authenticate with an HTTP service")
    await refusesWrongPassword()

    const service = http.createServer(async (request, response) => {
      const { password, username } = await json(request) as Record<string, string>
      response.writeHead(username === "ann" && password === "PASSWORD" ? 200 : 403).end()
    })
    await new Promise<void>((listening) => service.listen(0, "127.0.0.1", listening))
    await guide.forward(8080, portOf(service))
    await guide.run("Read ACL rules from a database such as Redis or SQL")
    await refusesWrongPassword()

    await guide.shell("redis-server --bind 127.0.0.1 --save '' > redis.log &\nprints PONG 'redis-cli ping'")
    assert.notInclude(await guide.run(), "not authorized")
    assert.include(await guide.shell(`${publish} -V 5 -u bob -P "$token"`), "not authorized")
  }
)

// nginx gives its folders to another user, which a user namespace lacks.
it(
  "Browsers and reverse proxies",
  { ...needs(has("nginx", "node")), ...onlyIf(process.getuid?.() === 0) },
  async () => {
    const guide = new Guide("docs/guides/websocket.md")
    const { ca } = certificateFor(guide, "broker.example.com", "ca.pem")
    await guide.shell(`ln -s "$REPOSITORY/node_modules" .; export NODE_EXTRA_CA_CERTS=${ca}; ${addOutside}`)
    await guide.run()
    const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`)
    write(
      guide,
      "nginx.conf",
      `master_process off; pid nginx.pid; error_log stderr; events {}
    http { access_log off; ${temporary.join(" ")} include mqtt.conf; }`
    )
    await guide.shell(`nginx -p "$PWD" -c nginx.conf`)
    const app = fs.readFileSync(path.join(guide.folder, "app.mjs"), "utf8")
    const at = (address: string) => app.replace("ws://broker.example.com:8083", `wss://${address}`)
    for (const address of ["broker.example.com:8084", "broker.example.com"]) {
      write(guide, "secure.mjs", at(address))
      assert.include(await guide.shell("node secure.mjs"), "chat/hall hello")
    }
    write(
      guide,
      "anonymous.mjs",
      at(outside).replace(/username.*\n.*/, "wsOptions: { servername: 'broker.example.com' }")
    )
    assert.include(await refusal(guide, "node anonymous.mjs"), "Not authorized")
  }
)

it("Harden a node", canRunGuides, async () => {
  const guide = new Guide("docs/operate/harden.md")
  certificateFor(guide, "localhost", "ca.pem")
  await guide.shell(`emqttd init --user ann --hosts localhost,10.0.0.1; emqttd
    emqttd ctl acl add allow pubsub test --user ann
    ip address add 10.0.0.1/32 dev lo`)
  await guide.run()
  assert.notInclude(await guide.shell("emqttd ctl reload"), "restart")
  const allowed = `${publish} -h 10.0.0.1 --cafile emqttd-ca.crt -V 5`
  assert.strictEqual(await guide.shell(`${allowed} -u ann -P PASSWORD`), "")
  assert.include(await refusal(guide, allowed), "not authorized")
  await refusal(guide, `${publish} -h localhost --cafile emqttd-ca.crt -u ann -P PASSWORD`)
  assert.include(await refusal(guide, `${publish} -u ann -P PASSWORD`), "cannot connect")
  await guide.shell("curl -sf --cacert ca.pem https://localhost:18083/readyz")
})
