// The checks of `[acme]` that need several settings. No broker starts here.
import { assert, it } from "@effect/vitest"
import { Result } from "effect"
import { decodeSettings } from "../../../../src/app/settings/catalog.ts"
import { parseSettings } from "../../../../src/config/parseSettings.ts"

const keysWithErrors = (text: string): ReadonlyArray<string> =>
  Result.match(decodeSettings([Result.getOrThrow(parseSettings("x.toml", text))]), {
    onSuccess: () => [],
    onFailure: (errors) => errors.map(({ path }) => path)
  })

const accepted = `[acme]\naccept_terms = true\n`
const valid = `${accepted}domains = ["a.test"]\n`

it.each<[string, ReadonlyArray<string>]>([
  [`${valid}[listeners.tls]\n[http]\nacme = true`, []],
  [`[acme]\ndomains = ["a.test"]`, ["acme.accept_terms"]],
  [`${accepted}domains = ["10.0.0.1"]\n[listeners.tls]`, ["acme.domains"]],
  [`${accepted}domains = ["-a.test"]`, ["acme.domains"]],
  [`${accepted}domains = ["*.a.test"]`, ["acme.challenge"]],
  [`${valid}directory = "http://a.test/"`, ["acme.directory"]],
  [`${valid}challenge = "dns-01"`, ["acme.dns_command"]],
  [`${valid}eab_key_id = "a"`, ["acme.eab_key"]],
  [`${valid}http_port = 1883`, ["acme.http_port"]],
  [`${valid}[listeners.tls]\nkey = "a.key"`, ["listeners.tls.certificate"]],
  [`${valid}[http]\nacme = true\ncertificate = "a"\nkey = "a"`, ["http.acme"]],
  [`[http]\nacme = true`, ["http.acme"]]
])("%j has errors in %j", (text, keys) => assert.deepStrictEqual(keysWithErrors(text), keys))
