// The default login of MySQL, caching_sha2_password. The first login of a user sends the password, without TLS under
// the server's RSA key. Later ones use the server's cache.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Redacted } from "effect"
import { certificates, opensslMissing } from "../../../support/certificates.ts"
import { mysql, MysqlServer } from "../../../support/MysqlServer.ts"
import { writeOnce } from "./withSink.ts"

describe.skipIf(mysql.missing ?? opensslMissing)("caching_sha2_password", () => {
  const password = "longer than the scramble of 20 bytes: ö🙂"
  const file = (name: string) => certificates().file(name)
  let server: MysqlServer
  beforeAll(async () => {
    server = await MysqlServer.start(mysql, { ca: file("ca.crt"), cert: file("server.crt"), key: file("server.key") })
    server.query("CREATE TABLE logins (way text)")
  })
  afterAll(() => server.stop())

  it.each(["socket", "tcp", "tls"])("works over %s, without and with the cache", async (way) => {
    server.query(`CREATE USER '${way}' IDENTIFIED WITH caching_sha2_password BY '${password}';
      GRANT INSERT ON logins TO '${way}'`)
    const url = way === "socket" ? server.url(way) : `mysql://${way}@localhost:${server.port}/emqttd`
    const tls = way === "tls" ? { tls: true, ca: file("ca.crt") } : {}
    const write = (given: string) =>
      writeOnce({ type: "mysql", url, password: Redacted.make(given), ...tls }, "INSERT logins VALUE (${way})", { way })
    for (const rows of ["1", "2"]) {
      assert.include((await write("wrong"))?.message, "Access denied")
      assert.isUndefined(await write(password))
      assert.strictEqual(server.query(`SELECT COUNT(*) FROM logins WHERE way = '${way}'`), rows)
    }
  })
})
