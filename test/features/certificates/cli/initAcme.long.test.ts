// `emqttd init --acme`. Only the first test starts a broker, and its settings name pebble as the directory.
import { afterAll, assert, it } from "@effect/vitest"
import mqtt from "mqtt"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { eventually } from "../../../support/eventually.ts"
import { freePort } from "../../../support/freePort.ts"
import { pebbleMissing, preparePebble } from "../../../support/Pebble.ts"
import { brokerInShell, Terminal, terminalMissing } from "../../../support/Terminal.ts"
import { EmqttdProcess, run } from "../../../cli/EmqttdProcess.ts"

const root = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-init-acme-"))
afterAll(() => fs.rmSync(root, { recursive: true }))

const [domain, password] = ["broker.example.test", "sesame"]
const newFolder = (): string => fs.mkdtempSync(path.join(root, "broker-"))
const init = (cwd: string, ...flags: ReadonlyArray<string>) =>
  run(["init", "--user", "ann", ...flags], { cwd, input: `${password}\n` })

it.skipIf(pebbleMissing)("a client verifies the certificate after init --acme", async (test) => {
  const [cwd, pebble, port] = [newFolder(), await preparePebble({}), await freePort(3)]
  test.onTestFinished(pebble.remove)
  await pebble.start()
  fs.writeFileSync(path.join(cwd, "emqttd.toml"), `[acme]\nca = ${JSON.stringify(pebble.caFile)}\n`)
  const set = [
    `acme.directory=${pebble.directory}`,
    "acme.http_address=127.0.0.1",
    `acme.http_port=${pebble.httpPort}`,
    "acme.email=ann@example.test",
    ...["tls", "tcp", "ws"].flatMap((name, at) => [
      `listeners.${name}.address=127.0.0.1`,
      `listeners.${name}.port=${port + at}`
    ])
  ].map((one) => `--set=${one}`)
  const made = await init(cwd, "--acme", `${domain},B.example.test`, "--accept-terms", "--key-type", "rsa", ...set)
  assert.strictEqual(made.code, 0, made.stderr)
  assert.include(made.stdout, `DNS records of ${domain}, b.example.test`)
  assert.include(made.stdout, `forward port 80 to port ${pebble.httpPort}`)
  assert.notInclude(fs.readdirSync(cwd), "emqttd-ca.crt")
  assert.strictEqual(pebble.count(/sign-me-up/), 0)

  const broker = new EmqttdProcess([], { cwd })
  test.onTestFinished(() => broker.kill())
  await broker.told(/is ready/)
  const options = { ca: pebble.root, servername: "b.example.test", username: "ann", password, reconnectPeriod: 0 }
  await eventually(
    "a client connects",
    () =>
      mqtt.connectAsync(`mqtts://127.0.0.1:${port}`, options, false).then(
        (one) => one.endAsync().then(() => true),
        () => false
      )
  )

  const ctl = (...args: ReadonlyArray<string>) => run(["ctl", ...args], { cwd })
  assert.match((await ctl("config", "get", "--changed")).stdout, /acme\.key_type.*rsa/)
  const { stdout } = await ctl("certificates", "client", "meter-17")
  assert.include(stdout, `-h ${domain} -p ${port} --capath`)
  assert.notMatch(stdout, /emqttd-ca\.crt|no TLS listener/)
  // An own CA that no listener uses is no help to clients.
  assert.strictEqual((await ctl("certificates", "create", "localhost")).code, 0)
  const authority = await ctl("certificates", "authority")
  assert.deepInclude(authority, { code: 1, stdout: "" })
  assert.include(authority.stderr, "the listener tls gets its certificate by ACME")
  broker.signal("SIGTERM")
  await broker.ended
})

it.for([
  [`--acme ${domain}`, `emqttd init --acme '${domain}' --accept-terms`],
  ["--accept-terms", "needs --acme"],
  [`--acme ${domain} --hosts a`, "--acme and --hosts do not fit"],
  ["--acme 192.0.2.7 --accept-terms", "not an address"],
  ["--acme *.example.test --accept-terms", `needs "dns-01"`],
  ["--acme pi.local --accept-terms", "only public domains"],
  [`--acme ${domain} --set acme.domains=a.test`, "Remove --set acme.domains"],
  [`--acme ${domain} --set listeners.tls.enabled=false`, "no listener would use"]
])("init refuses %s, and leaves nothing", async ([flags = "", reason = ""]) => {
  const cwd = newFolder()
  const { code, stderr } = await init(cwd, ...flags.split(" "))
  assert.include(stderr, reason)
  assert.deepStrictEqual([code, fs.readdirSync(cwd)], [2, []])
})

it.skipIf(terminalMissing !== undefined).for(["", "yes"])("a person answers '%s' to the terms", async (answer) => {
  const terminal = new Terminal(`exec ${brokerInShell} init --user ann --acme ${domain}`, newFolder())
  await terminal.shows("https://letsencrypt.org/repository/")
  await terminal.answer("Do you accept", answer)
  if (answer === "yes") {
    await terminal.givePassword(password)
    await terminal.shows("tls on 8883")
  }
  assert.strictEqual(await terminal.exitCode, answer === "yes" ? 0 : 2)
})
