// Plants a different secret in every setting that can hold one, lets everything that uses them fail, and searches all
// responses, the output of the commands and the log.
import { assert, describe, it } from "@effect/vitest"
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { catalog } from "../../../src/app/settings/catalog.ts"
import { treeToToml } from "../../../src/config/renderSettings.ts"
import { EmqttdProcess, run } from "../../cli/EmqttdProcess.ts"
import { withService } from "../../features/messageRules/withService.ts"
import { freePort } from "../../support/freePort.ts"
import { TestClient } from "../../support/TestClient.ts"

const secretsIn = (text: string) => [...new Set(text.match(/.{0,80}SESAME\w*/g))]

/** `web` responds to every request with an error that repeats the request. Nobody listens at `away`. */
const planted = (web: string, away: string) => {
  const request = (name: string) => ({
    [`${name}_req`]: `${web}/${name}?token=SESAME${name}Url`,
    [`${name}_req_params`]: `username=%u,api_key=SESAME${name}Params`
  })
  const database = (scheme: string) => ({
    url: `${scheme}://me@${away}/0?password=SESAME${scheme}Url`,
    password: `SESAME${scheme}Password`
  })
  const topics = [{ filter: "none" }]
  return {
    cluster: { secret: "SESAMEcluster0123456789", token: "SESAMEtoken0123456789" },
    acme: { directory: `https://${away}/dir?key=SESAMEacme`, eab_key: "SESAMEeab", dns_command: ["true", "SESAMEdns"] },
    store: { engine: "sqlite", url: `postgres://me:SESAMEstore@${away}/db?password=SESAMEstoreQuery` },
    jwt_issuers: { other: { issuer: ["other"], jwks_url: `${web}/keys?key=SESAMEissuer` } },
    auth_jwt: { secret: "SESAMEjwt".padEnd(40, "x"), jwks_url: `${web}/keys?key=SESAMEjwks` },
    auth_http: { ...request("auth"), ...request("super"), ...request("acl"), headers: ["X-Key: SESAMEheader"] },
    auth_postgres: database("postgres"),
    auth_mysql: database("mysql"),
    auth_redis: database("redis"),
    sso: { issuer: `https://${away}/realm`, client_id: "dashboard", client_secret: "SESAMEsso" },
    auth_ldap: {
      url: `ldap://${away}/?x=SESAMEldapUrl`,
      password: "SESAMEldap",
      bind_dn: "cn=me",
      search_base: "dc=x"
    },
    bridges: {
      ws: {
        addresses: [`${web.replace("http", "ws")}/mqtt?token=SESAMEbridgeUrl`],
        username: "me?signature=SESAMEbridgeUser",
        password: "SESAMEbridgePassword",
        topics
      },
      command: {
        addresses: [`mqtt://${away}`],
        password_command: ["sh", "-c", "echo wrong token $0 >&2; exit 1", "SESAMEargument"],
        topics
      }
    },
    sinks: {
      hook: { type: "http", url: `${web}/hook/SESAMEpath?token=SESAMEhook`, headers: ["X-Key: SESAMEsinkHeader"] },
      influx: { type: "influx", url: `http://${away}/write?db=x&u=me&p=SESAMEinflux` },
      pg: { type: "postgres", url: `postgres://me@${away}/db?password=SESAMEpgUrl`, password: "SESAMEpg" },
      kafka: {
        type: "kafka",
        brokers: [away],
        topic: "t",
        sasl_mechanism: "oauthbearer",
        oauth_token_url: `${web}/token`,
        oauth_client_id: "me",
        oauth_client_secret: "SESAMEkafka",
        // Every consumer reads these, so they are no secret.
        record_headers: ["site: hall"]
      }
    },
    kafka_sources: Object.fromEntries(
      Object.entries({
        plain: { sasl_mechanism: "plain", username: "me", password: "SESAMEsourcePassword" },
        oauth: {
          sasl_mechanism: "oauthbearer",
          oauth_token_url: `${web}/token?key=SESAMEsourceUrl`,
          oauth_client_id: "me",
          oauth_client_secret: "SESAMEsourceSecret"
        }
      }).map(([name, login]) => [name, { ...login, brokers: [away], topic: "t", publish_topic: "in" }])
    ),
    alerts: {
      heartbeat_url: `${web}/SESAMEbeat`,
      heartbeat_interval: "1s",
      dashboard_url: "https://has.no.secret.test"
    },
    channels: {
      hook: {
        type: "webhook",
        url: `${web}/SESAMEchannel`,
        token: "SESAMEbearer",
        headers: ["X-Key: SESAMEchannelKey"]
      },
      notify: {
        type: "email",
        url: `smtp://${away}`,
        from: "a@a.test",
        to: "b@a.test",
        username: "a",
        password: "SESAMEmail"
      }
    },
    plugin_settings: { notify: { api_token: "SESAMEplugin", target: `${web}/?k=SESAMEpluginUrl` } }
  }
}

const rule = (sink: string, template: string) => ({ sql: `SELECT payload FROM "t"`, sink, template })

describe("secrets in the settings", () => {
  it("are planted in every setting whose name suggests one", () => {
    const tables: Record<string, object> = planted("http://web", "away")
    const has = (table: string, key: string) =>
      (table.endsWith(".*") ? Object.values(tables[table.slice(0, -2)] ?? {}) : [tables[table] ?? {}])
        .some((one) => key in one)
    const suggestive = /^addresses$|(?:^|_)(?:url|req|params|command|password|secret|token|headers)$/
    const missing = [...catalog.knownKeys].flatMap(([table, keys]) =>
      keys.filter((key) => suggestive.test(key) && !has(table, key)).map((key) => `${table}.${key}`)
    )
    assert.deepStrictEqual(missing, [])
  })

  it("are in no response, no output of a command and no line of the log", () =>
    withService(
      (request, response) => response.writeHead(500).end(JSON.stringify({ ...request, body: "" })),
      async (web) => {
        const folder = mkdtempSync(join(tmpdir(), "emqttd-secrets-"))
        const [port, httpPort, away] = [await freePort(), await freePort(), `127.0.0.1:${await freePort()}`]
        const links = ["jwt", "http", "postgres", "mysql", "redis", "ldap"]
        const listeners = await Promise.all(links.map(async (link) => [link, await freePort()] as const))
        mkdirSync(join(folder, "plugins"))
        writeFileSync(join(folder, "plugins/notify.ts"), "export default { api: 1, hooks: { onConnect() {} } }")
        writeFileSync(join(folder, "keys"), "admin:0123456789abcdef\nview:0123456789abcdef:viewer\n", { mode: 0o600 })
        writeFileSync(
          join(folder, "all.toml"),
          treeToToml({
            ...planted(web, away),
            node: { data_dir: "data" },
            log: { level: "debug" },
            access: { anonymous: "loopback" },
            plugins: { directory: "plugins" },
            http: { port: httpPort, keys_file: "keys" },
            listeners: {
              tcp: { address: "127.0.0.1", port },
              ws: { enabled: false },
              ...Object.fromEntries(
                listeners.map(([link, port]) => [link, { address: "127.0.0.1", port, authentication: [link] }])
              )
            },
            message_rules: {
              hook: rule("hook", ""),
              influx: rule("influx", "m v=${payload}"),
              pg: rule("pg", "SELECT ${payload}")
            }
          })
        )
        const environment = {
          EMQTTD_HTTP__ENABLED: "true",
          OTEL_EXPORTER_OTLP_ENDPOINT: `${web}/?key=SESAMEotlpUrl`,
          OTEL_EXPORTER_OTLP_HEADERS: "authorization=SESAMEotlp",
          OTEL_METRIC_EXPORT_INTERVAL: "200"
        }
        const emqttd = (...args: ReadonlyArray<string>) =>
          run([...args, "--config", "all.toml"], { cwd: folder, environment })
        const broker = new EmqttdProcess(["--config", "all.toml"], { cwd: folder, environment })
        const ask = async (user: string, path: string) => {
          const headers = { authorization: `Basic ${btoa(`${user}:0123456789abcdef`)}` }
          const response = await fetch(`http://127.0.0.1:${httpPort}${path}`, { headers })
          if (response.headers.get("content-type")?.includes("event-stream") !== true) return response.text()
          await response.body?.cancel()
          return ""
        }
        try {
          await broker.told(/is ready/)
          const token = `${btoa(`{"alg":"RS256","kid":"ab"}`).replaceAll("=", "")}.e30.AAAA`
          for (const [, port] of listeners) {
            const client = await TestClient.open(port, 5)
            await client.connect({ clientId: "c", username: "ann", password: Buffer.from(token) }).catch(String)
            client.drop()
          }
          const sender = await (await TestClient.open(port, 5)).connect({ clientId: "sender" })
          await sender.publish("t", "1", { qos: 1 })
          sender.drop()
          for (
            const part of [
              "bridge=ws",
              "bridge=command",
              "rule=hook",
              "rule=influx",
              "rule=pg",
              "OpenTelemetry",
              "heartbeat"
            ]
          ) {
            await broker.told(new RegExp(`WARN.*${part}`, "i"))
          }

          const seen = new Map<string, string>()
          const described = Object.entries<object>(JSON.parse(await ask("admin", "/openapi.json")).paths)
          const paths = described.filter(([, methods]) => "get" in methods).flatMap(([path]) =>
            path.includes("{")
              ? ["ws", "command", "hook", "influx", "pg", "notify"].map((name) => path.replace(/\{\w+\}/g, name))
              : [path]
          )
          for (const path of [...paths, "/api/v1/diagnostics?names=true", "/metrics"]) {
            for (const user of ["view", "admin"]) seen.set(`${user} ${path}`, await ask(user, path))
          }
          for (
            const command of [
              "config dump",
              "config dump --json",
              "check",
              "ctl channels test hook",
              "ctl channels test notify",
              "ctl channels list",
              "ctl log audit",
              "bridge test ws",
              "bridge test ws --json",
              "bridge test command",
              "store check --set store.engine=postgres"
            ]
          ) {
            const { stderr, stdout } = await emqttd(...command.split(" "))
            seen.set(command, stdout + stderr)
          }
          seen.set("log", broker.stderr)

          assert.include(seen.get("view /api/v1/settings"), "/write?db=x&u=********&p=********")
          assert.include(seen.get("view /api/v1/bridges"), "/mqtt?token=********")
          assert.include(seen.get("config dump"), `password_command = ["sh", "********"`)
          assert.include(seen.get("bridge test command"), "wrong token ********")
          assert.include(seen.get("store check --set store.engine=postgres"), away)
          assert.include(seen.get("ctl channels test hook"), "status 500")
          const found = [...seen].flatMap(([location, text]) =>
            secretsIn(text).map((secret) => `${location}: ${secret}`)
          )
          assert.deepStrictEqual(found, [])
        } finally {
          broker.kill()
          await broker.ended
          rmSync(folder, { recursive: true, force: true })
        }
      }
    ))
})
