// A setting that asks for a protection is refused unless the protection takes effect.
import { assert, describe, it } from "@effect/vitest"
import { Result } from "effect"
import { decodeSettings } from "../../src/app/settings/catalog.ts"
import { formatError } from "../../src/config/decodeSettings.ts"
import { parseSettings } from "../../src/config/parseSettings.ts"

const errorsOf = (...lines: ReadonlyArray<string>): ReadonlyArray<string> =>
  Result.match(decodeSettings([Result.getOrThrow(parseSettings("a.toml", lines.join("\n")))]), {
    onSuccess: () => [],
    onFailure: (errors) => errors.map(formatError)
  })

const files = `certificate = "a.pem"\nkey = "a.key"`
const listener = "[listeners.a]\nport = 1"
const withTls = `type = "tls"\n${files}`

describe("a protection without effect", () => {
  it("names its line, and what to write", () => {
    assert.deepStrictEqual(errorsOf(listener, `client_certificate = "required"`, `ca = "ca.pem"`, files), [
      `a.toml:3: listeners.a.client_certificate: has no effect, because the type is "tcp", which neither encrypts nor ` +
      `checks client certificates. Set listeners.a.type = "tls", or remove client_certificate, certificate, key, ca`
    ])
  })

  it.each([
    [listener, files, `type = "tls"`],
    [listener, `client_certificate = "optional"`, `${withTls}\nca = "ca.pem"`],
    [listener, `ca = "ca.pem"`, withTls],
    [listener, `sni_certificates = ["a=a.pem:a.key"]`, withTls],
    [listener, `ciphers = "HIGH"`, withTls],
    [listener, `tls_versions = ["1.3"]`, withTls],
    [listener, `ws_allowed_origins = ["https://example.com"]`, `type = "ws"`],
    [listener, "trust_forwarded_for = true", `type = "ws"`],
    [listener, `unix_mode = "0600"`, `address = "unix:/run/a.sock"`],
    [`${listener}\n${withTls}\nca = "ca.pem"`, `crl = "a.crl"`, `client_certificate = "required"`],
    ["[listeners.ws]", files, `type = "wss"`],
    ["[http]", `tls_versions = ["1.3"]`, files],
    ["[http_listeners.a]\nport = 1", `ciphers = "HIGH"`, files],
    [`[cluster]\nlisten = "127.0.0.1:1"`, `${files}\nca = "ca.pem"`, "tls = true"],
    [`[sinks.a]\ntype = "http"\nurl = "http://a"`, "tls = true", undefined],
    [`[sinks.a]\ntype = "http"\nurl = "http://a"`, `ca = "ca.pem"`, undefined],
    [`[store]\nengine = "postgres"\nurl = "postgres://a/b"`, `max_size = "1GiB"`, undefined]
  ])("%j with %j is refused", (table, protection, remedy) => {
    const key = protection.split(" ")[0]
    assert.match(
      errorsOf(table, protection).join("\n"),
      new RegExp(`^a\\.toml:\\d+: \\S+\\.${key}: has no effect[^\\n]*$`)
    )
    assert.deepStrictEqual(errorsOf(table), [])
    if (remedy !== undefined) assert.deepStrictEqual(errorsOf(table, protection, remedy), [])
  })

  it("is no error on a disabled listener, with its default, or beside an invalid type", () => {
    assert.deepStrictEqual(errorsOf(listener, files, "enabled = false"), [])
    assert.deepStrictEqual(errorsOf(listener, `client_certificate = "off"`, `tls_versions = ["1.3", "1.2"]`), [])
    assert.deepStrictEqual(errorsOf(`[sinks.a]\ntype = "http"\nurl = "https://a"\ntls = true\nca = "ca.pem"`), [])
    assert.match(
      errorsOf(listener, files, `type = "ssl"`).join("\n"),
      /^a\.toml:5: listeners\.a\.type: expected[^\n]*$/
    )
  })
})
