// Without `ca`, TLS clients trust the CAs of the system. SSL_CERT_DIR names them here, as it does for OpenSSL.
import { assert, describe, it } from "@effect/vitest"
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { createServer } from "node:https"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { treeToToml } from "../../../src/config/renderSettings.ts"
import { runtimeName } from "../../../src/base/platform/runtimeName.ts"
import { EmqttdProcess } from "../../cli/EmqttdProcess.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { missingPostgres, PostgresServer } from "../../support/PostgresServer.ts"
import { missingRedis, RedisServer } from "../../support/RedisServer.ts"
import { TestClient } from "../../support/TestClient.ts"

describe.skipIf((opensslMissing ?? missingPostgres ?? missingRedis) !== undefined)("the system's CAs", () => {
  it("count for sinks, the store and OpenTelemetry", async () => {
    const made = certificates()
    const files = { ca: made.file("ca.crt"), cert: made.file("server.crt"), key: made.file("server.key") }
    const folder = mkdtempSync(join(tmpdir(), "emqttd-cas-"))
    const [port, httpPort, webPort, pgPort] = [await freePort(), await freePort(), await freePort(), await freePort()]
    const paths = new Set<string | undefined>()
    const web = createServer({ cert: made.text("server.crt"), key: made.text("server.key") }, (request, response) => {
      paths.add(request.url)
      request.resume().on("end", () => response.end())
    }).listen(webPort, "127.0.0.1")
    const postgres = PostgresServer.start({ ...files, port: pgPort })
    const redis = await RedisServer.start(files)
    const database = `postgres://emqttd@localhost:${pgPort}/postgres`
    const sinks = {
      web: [{ type: "http", url: `https://localhost:${webPort}/hook` }, ""],
      redis: [{ type: "redis", url: `redis://localhost:${redis.port}`, tls: true }, "SET k ${payload}"],
      tls: [{ type: "postgres", url: database, tls: true }, "SELECT ${payload}::text"],
      mode: [{ type: "postgres", url: `${database}?sslmode=require` }, "SELECT ${payload}::text"]
    } as const
    const each = (value: (name: string, sink: object, template: string) => object) =>
      Object.fromEntries(Object.entries(sinks).map(([name, [sink, template]]) => [name, value(name, sink, template)]))
    mkdirSync(join(folder, "certs"))
    copyFileSync(files.ca, join(folder, "certs/own.pem"))
    writeFileSync(join(folder, "keys"), "admin:0123456789abcdef\n", { mode: 0o600 })
    writeFileSync(
      join(folder, "all.toml"),
      treeToToml({
        node: { data_dir: "data" },
        store: { engine: "postgres", url: `${database}?sslmode=require` },
        listeners: { tcp: { address: "127.0.0.1", port }, ws: { enabled: false } },
        http: { port: httpPort, keys_file: "keys" },
        sinks: each((_, sink) => sink),
        message_rules: each((sink, _, template) => ({ sql: `SELECT payload FROM "t"`, sink, template }))
      })
    )
    const broker = new EmqttdProcess(["--config", "all.toml"], {
      cwd: folder,
      environment: {
        EMQTTD_HTTP__ENABLED: "true",
        SSL_CERT_DIR: join(folder, "certs"),
        // Bun would read this file by itself, and Deno reads no directory.
        ...runtimeName.startsWith("deno") ? { SSL_CERT_FILE: files.ca } : {},
        OTEL_EXPORTER_OTLP_ENDPOINT: `https://localhost:${webPort}`,
        OTEL_METRIC_EXPORT_INTERVAL: "200"
      }
    })
    try {
      await broker.told(/is ready/)
      const sender = await (await TestClient.open(port, 5)).connect({ clientId: "sender" })
      await sender.publish("t", "1", { qos: 1 })
      sender.drop()
      const headers = { authorization: `Basic ${btoa("admin:0123456789abcdef")}` }
      for (const name of Object.keys(sinks)) {
        await eventually(`the sink ${name} has written`, async () => {
          const response = await fetch(`http://127.0.0.1:${httpPort}/api/v1/message-rules/${name}`, { headers })
          const { reason, written } = await response.json()
          assert.notMatch(reason ?? "", /certificate/i)
          return written === 1
        })
      }
      await eventually("the collector has metrics", () => paths.has("/v1/metrics"))
    } finally {
      broker.kill()
      await broker.ended
      web.closeAllConnections()
      web.close()
      await Promise.all([postgres.stop(), redis.stop()])
      rmSync(folder, { recursive: true, force: true })
    }
  })
})
