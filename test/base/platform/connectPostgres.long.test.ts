// The broker and psql get the same URLs for a real server.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as net from "node:net"
import * as path from "node:path"
import { openPostgres } from "../../../src/access/backends/openPostgres.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { freePort } from "../../support/freePort.ts"
import { missingPostgres, postgresBinaries, PostgresServer } from "../../support/PostgresServer.ts"
import { sinkDefaults } from "../../support/sinkDefaults.ts"

const question = "SELECT CASE WHEN ssl THEN 'tls' ELSE 'plain' END AS way FROM pg_stat_ssl WHERE pid = pg_backend_pid()"

const byBroker = (url: string): Promise<string> =>
  openPostgres("sinks.s", { ...sinkDefaults, url, password: "", timeoutMillis: 60_000 }).pipe(
    Effect.flatMap((connection) => connection.query(question, [], 1)),
    Effect.match({ onSuccess: ([row]) => String(row?.["way"]), onFailure: ({ message }) => message }),
    Effect.scoped,
    Effect.runPromise
  )

describe.skipIf(missingPostgres ?? opensslMissing)("a URL of PostgreSQL", () => {
  /** SASLprep changes each part of it. */
  const password = "\u2168\u00a0a\u0308"
  let server: PostgresServer
  let port = 0

  beforeAll(async () => {
    const files = certificates()
    port = await freePort()
    fs.chmodSync(files.file("client.key"), 0o600)
    const access = [
      "local all all trust",
      "hostssl all secure 127.0.0.1/32 trust",
      "hostnossl all open 127.0.0.1/32 trust",
      "hostssl all client-1 127.0.0.1/32 cert",
      "host all scram,hashed 127.0.0.1/32 md5",
      "host all emqttd 127.0.0.1/32 trust"
    ]
    server = PostgresServer.start({
      ca: files.file("ca.crt"),
      cert: files.file("other.crt"),
      key: files.file("other.key"),
      port,
      access
    })
    server.query(
      `CREATE USER secure; CREATE USER open; CREATE USER "client-1"; CREATE USER scram PASSWORD '${password}';
      SET password_encryption = md5; CREATE USER hashed PASSWORD '${password}'`,
      port
    )
  })
  afterAll(() => server.stop())

  const urlOf = (user: string, query: string): string =>
    `postgres://${user}:${encodeURIComponent(password)}@127.0.0.1:${port}/postgres?` +
    query.replace(/\w+\.(?:crt|key)/g, (file) => certificates().file(file)).replace("FOLDER", server.directory)

  const byPsql = (url: string): string =>
    spawnSync(path.join(postgresBinaries ?? "", "psql"), ["-XwAtc", question, url], {
      encoding: "utf8",
      env: { HOME: server.directory }
    }).stdout.trim()

  it.each([
    ["emqttd", "", "tls"],
    ["emqttd", "sslmode=disable", "plain"],
    ["emqttd", "sslmode=allow", "plain"],
    ["secure", "sslmode=allow", "tls"],
    ["open", "sslmode=prefer", "plain"],
    ["open", "sslmode=verify-ca&sslrootcert=ca.crt", /pg_hba/],
    ["secure", "sslmode=verify-ca&sslrootcert=ca.crt", "tls"],
    ["secure", "sslmode=verify-ca&sslrootcert=stranger.crt", /sslrootcert=FILE in sinks\.s\.url/],
    ["secure", "sslmode=verify-full&sslrootcert=ca.crt", /verify-ca skips the check of the name/],
    ["secure", "sslmode=verify-full&sslrootcert=ca.crt&host=other.example&hostaddr=127.0.0.1", "tls"],
    ["client-1", "sslcert=client.crt&sslkey=client.key", "tls"],
    ["client-1", "", /client certificate/],
    ["emqttd", "host=FOLDER&sslmode=require", "plain"],
    ["emqttd", "host=FOLDER/none,127.0.0.1&target_session_attrs=read-write", "tls"],
    ["scram", "", "tls"],
    ["hashed", "", "tls"]
  ])("works as with psql: %s ?%s", async (user, query, expected) => {
    const url = urlOf(user, query)
    assert.strictEqual(byPsql(url), typeof expected === "string" ? expected : "")
    assert.match(await byBroker(url), typeof expected === "string" ? new RegExp(`^${expected}$`) : expected)
  })

  it.each([
    ["secure", "sslmode=require", /sslrootcert=FILE .* skips the check$/],
    ["secure", "sslmode=no-verify", /^tls$/],
    ["emqttd", "sslmode=prefer&sslrootcert=stranger.crt", /sslrootcert=FILE/],
    ["scram", "require_auth=scram-sha-256", /^tls$/],
    ["hashed", "require_auth=!md5", /"md5", which require_auth/],
    ["emqttd", "require_auth=scram-sha-256", /"none", which require_auth/]
  ])(
    "gets the protection that it asks for: %s ?%s",
    async (user, query, expected) => assert.match(await byBroker(urlOf(user, query)), expected)
  )
})

describe("a server without TLS that asks for the plain password", () => {
  it.each([["", true], ["ssl=true", false], ["require_auth=scram-sha-256", false], ["sslmod=require", false]])(
    "gets it with ?%s: %s",
    async (query, getsPassword) => {
      let received = ""
      const server = net.createServer((socket) =>
        socket.on("error", () => {}).on("data", (chunk) => {
          received += chunk
          if (received.includes("sesame")) socket.end()
          else socket.write(chunk.length === 8 ? "N" : "R\0\0\0\x08\0\0\0\x03")
        })
      )
      const port = await freePort()
      await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve))
      await byBroker(`postgres://u:sesame@127.0.0.1:${port}/d?${query}`)
      await new Promise((resolve) => server.close(resolve))
      assert.strictEqual(received.includes("sesame"), getsPassword)
    }
  )
})
