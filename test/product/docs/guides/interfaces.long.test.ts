// The pages about the settings, the dashboard, the HTTP API and the metrics work against a real broker.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { onTestFinished } from "vitest"
import { nginxMissing, startNginx } from "../../../dashboard/nginx.ts"
import { projectRoot } from "../../../support/brokerCommand.ts"
import { programAt } from "../../../support/serverProcess.ts"
import { canRunGuides, Guide, stepsOf } from "./Guide.ts"

const url = "http://127.0.0.1:18083"
const read = (file: string): string => fs.readFileSync(path.join(projectRoot, file), "utf8")
const status = (guide: Guide, request: string) => guide.shell(`curl -s -o /dev/null -w '%{http_code}' ${request}`)

/** From here on, an error status fails the command. */
const strictCurl = `curl() { command curl --silent --show-error --fail-with-body "$@"; }`

const connectMeter = `emqttd sub -i meter-17 -t a >/dev/null 2>&1 &
prints meter-17 'emqttd ctl clients list'`

/** Runs the examples of a reference page, which has no setup of its own. `ops:SECRET` becomes a real key. */
const runExamples = async (guide: Guide, page: string) => {
  for (const { line, script } of stepsOf(read(page))) {
    const withKey = script.replace(/emqttd ctl keys add ops\b.*/, "").replaceAll("ops:SECRET", "$KEY")
    await guide.shell(`${withKey}\nunset EMQTTD_CTL_URL`, `${page}:${line}`)
  }
}

it("publishes, reads and subscribes over HTTP, within the rights of a key", canRunGuides, async () => {
  const guide = new Guide("docs/guides/http.md")
  assert.include(await guide.run("Revoke a key"), '"topic":"orders/18"')
  assert.strictEqual(await status(guide, `-u "$SHOP" ${url}/api/v1/publish -d '{"topic":"a","payload":""}'`), "403")
  assert.strictEqual(await status(guide, `-u "$SHOP" ${url}/api/v1/retained/orders%2F17`), "403")
  assert.strictEqual(await status(guide, `-u "$ADMIN" ${url}/api/v1/retained/orders%2F19`), "404")
  assert.strictEqual(await status(guide, `${url}/api/v1/clients`), "401")

  const [, subscribe] = /```console\n(curl -N[^`]*)\n```/.exec(read("docs/guides/http.md"))!
  await guide.shell(`${subscribe} >events 2>/dev/null &
    prints 'data: {"topic":"orders/17","payload":"paid","payload_encoding":"text","qos":1,' 'cat events'
    emqttd pub -t orders/21 -m live
    prints '"payload":"live"' 'cat events'`)
  await guide.run()
})

it("opens the dashboard to an account, also over HTTPS and behind nginx", canRunGuides, async () => {
  const guide = new Guide("docs/guides/dashboard.md")
  await guide.run()
  const secure = "https://broker.example.com:18084"
  const login = (password: string) =>
    status(
      guide,
      `--cacert emqttd-ca.crt -c cookies -H 'Origin: ${secure}' ${secure}/login ` +
        `-H 'content-type: application/json' -d '{"name":"ann","password":"${password}"}'`
    )
  assert.strictEqual(await login("not the password"), "401")
  assert.strictEqual(await status(guide, `--cacert emqttd-ca.crt ${secure}/api/v1/clients`), "401")
  assert.match(await login("PASSWORD"), /^20/)
  assert.include(await guide.shell(`curl -si -H 'Host: homeassistant.local' ${url}/`), "frame-ancestors 'self'")

  if (nginxMissing !== undefined) return
  const nginx = await startNginx({ folder: guide.folder, url: `http://127.0.0.1:${await guide.expose(18083)}` })
  onTestFinished(async () => void await nginx.stop())
  assert.strictEqual((await fetch(`${nginx.url}/`)).status, 200)
  assert.strictEqual((await fetch(`${nginx.url}/api/v1/clients`)).status, 401)
})

it("changes, overrides and restores settings", canRunGuides, async () => {
  const guide = new Guide("docs/operate/configure.md")
  await guide.shell("emqttd")
  await guide.run("Why does my change have no effect")
  assert.include(await guide.shell("! emqttd ctl config set log.level=info"), "emqttd.toml:3")
  await guide.shell("emqttd")
  await guide.run()
  assert.strictEqual(await guide.shell("emqttd ctl config get session.max_inflight"), "64\n")
  assert.match(await guide.shell("emqttd ctl listeners list"), /127\.0\.0\.1:1884[^]*:9001/)
})

it("monitors a broker, and metrics.md has its metrics with their types and labels", canRunGuides, async () => {
  const guide = new Guide("docs/operate/monitor.md")
  fs.mkdirSync(path.join(guide.folder, "plugins"))
  fs.writeFileSync(
    path.join(guide.folder, "plugins/p.js"),
    `export default { api: 1, topics: ["p"], hooks: { onMessage() {} } }`
  )
  fs.writeFileSync(
    path.join(guide.folder, "emqttd.toml"),
    `plugins.directory = "plugins"
    streams.s.filters = ["a"]
    sinks.file = { type = "file", path = "results" }
    message_rules.r = { sql = 'SELECT * FROM "a"', sink = "file" }
    bridges.cloud = { addresses = ["mqtt://127.0.0.1:1"], topics = [{ filter = "a" }] }`
  )
  await guide.shell(`emqttd\n${connectMeter}\n${strictCurl}`)
  await guide.run()
  if (programAt("promtool") !== undefined) {
    await guide.shell(`cp "$REPOSITORY/etc/observability/alerts.yml" . && promtool check config prometheus.yml`)
  }
  await guide.shell("KEY=$(emqttd ctl keys add ops | sed -n 1p)")
  await runExamples(guide, "docs/reference/metrics.md")

  const page = read("docs/reference/metrics.md")
  const families = (await guide.shell(`curl ${url}/metrics`)).matchAll(/^# TYPE (\w+) (\w+)\n\w+(\S*)/gm)
  const rows = [...families].map(([, name, type, sample = ""]) => {
    const labels = [...sample.matchAll(/(\w+)="/g)].map(([, label]) => label).filter((label) => label !== "le")
    return `| \`${name}${labels.length === 0 ? "" : `{${labels.join(",")}}`}\` | ${type} |`
  })
  assert.isAbove(rows.length, 150)
  assert.deepStrictEqual(rows.filter((row) => !page.includes(row)), [])
})

it("runs the examples of commands.md and api.md, and has the EMQX endpoints of api.md", canRunGuides, async () => {
  const guide = new Guide("docs/reference/api.md")
  await guide.shell(`emqttd --set authorization.sources=built_in,default\n${connectMeter}\n${strictCurl}
    KEY=$(emqttd ctl keys add ops | sed -n 1p)`)
  await runExamples(guide, "docs/reference/api.md")
  await runExamples(guide, "docs/reference/commands.md")
  assert.include(await guide.shell("emqttd ctl acl list"), "bob")

  const base = `http://127.0.0.1:${await guide.expose(18083)}/api/v5`
  const rows = [...read("docs/reference/api.md").matchAll(/^\| ([A-Z, ]+) \| (`\/.*?) \|/gm)]
  assert.isAbove(rows.length, 15)
  for (const [, methods = "", paths = ""] of rows) {
    for (const [, documented = ""] of paths.matchAll(/`(.*?)`/g)) {
      const real = documented.replace("AUTHN", "authentication/password_based:built_in_database")
        .replace("AUTHZ", "authorization/sources/built_in_database")
      for (const method of methods.split(", ")) {
        const response = await fetch(base + real, { method })
        await response.arrayBuffer()
        assert.notInclude([404, 405], response.status, `${method} ${documented}`)
      }
    }
  }
})
