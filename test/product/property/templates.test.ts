// A client's name stays one value in queries, commands, LDAP names and requests, whatever it contains. Seeded.
import { describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { HttpClientRequest } from "effect/http"
import { directoryText } from "../../../src/access/authenticators/ldap/authenticator.ts"
import { argumentsOf, parseCommandTemplate } from "../../../src/access/authenticators/redis/authenticator.ts"
import { parametersOf, parseSqlTemplate } from "../../../src/access/backends/parseSqlTemplate.ts"
import { cutTemplate, type Names } from "../../../src/access/backends/placeholders.ts"
import {
  placeholdersOfConnect,
  RequestTemplate,
  type RequestValues
} from "../../../src/access/authenticators/http/RequestTemplate.ts"
import { InputError } from "../../../src/base/std/InputError.ts"
import { holds, randomOf } from "../../broker/router/recorder.ts"
import { assert } from "../../support/quickAssert.ts"

type Random = (n: number) => number
const pick = <A>(random: Random, list: ReadonlyArray<A>): A => {
  const found = list[random(list.length)]
  if (found === undefined) throw new Error("nothing to pick from")
  return found
}

const signs = [..."'\"\\%?$;,&=()*:/.#+@`\r\n\t ab1", "%u", "%c", "--", "/*", "ä", "😀", "..", "%2e", "$1"]
const valueBy = (random: Random): string => Array.from({ length: 1 + random(6) }, () => pick(random, signs)).join("")
const namesBy = (random: Random): Names => ({
  clientId: valueBy(random),
  userName: valueBy(random),
  address: "10.0.0.7",
  password: valueBy(random),
  certificateName: undefined,
  certificateSubject: undefined
})

/** SQL that can be written between placeholders, and how many parameters each has. */
const pieces: ReadonlyArray<readonly [sql: string, parameters: number]> = [
  ["'%u'", 1],
  ["%c", 1],
  ["'dev-%c/it''s %u'", 1],
  ["'plain ''text'' --'", 0],
  [`"column"`, 0],
  ["-- a comment '\n", 0],
  ["/* 'another */", 0],
  ["a.b", 0],
  ["7 %% 2", 0]
]

describe("a name of a client stays one value", () => {
  it("in SQL: the statement is the same for all clients, with one parameter for each placeholder (2,000 templates)", () => {
    for (let seed = 1; seed <= 2_000; seed++) {
      const random = randomOf(seed)
      const parts = Array.from({ length: 1 + random(6) }, () => pick(random, pieces))
      const text = `select ${parts.map(([sql]) => sql).join(pick(random, [" ", " , ", "\n"]))}`
      const parsed = parseSqlTemplate(text, pick(random, ["postgres", "mysql"] as const))
      if (parsed instanceof InputError) return assert.fail(`seed ${seed}: ${text}: ${parsed.reason}`)
      const names = namesBy(random)
      const parameters = parametersOf(parsed, names)
      holds(parameters.length === parts.reduce((sum, [, count]) => sum + count, 0), () => `seed ${seed}: ${text}`)
      const outside = parsed.sql.replace(/'(?:''|[^'])*'/g, "")
      holds(!/%[ucaPCd]/.test(outside), () => `seed ${seed}: ${parsed.sql}`)
      const whole = new Set([names.userName, names.clientId, `dev-${names.clientId}/it's ${names.userName}`])
      holds(parameters.every((value) => value !== null && whole.has(value)), () => `seed ${seed}: ${parameters}`)
    }
  })

  it("in SQL of any kind: a placeholder becomes a parameter or the template is refused (5,000 texts)", () => {
    let taken = 0
    for (let seed = 1; seed <= 5_000; seed++) {
      const random = randomOf(seed)
      const text = Array.from(
        { length: 1 + random(8) },
        () => pick(random, [...signs.filter((sign) => sign !== "%"), "$$", "E'"])
      ).join("")
      const parsed = parseSqlTemplate(text, pick(random, ["postgres", "mysql"] as const))
      if (parsed instanceof InputError) continue
      taken++
      holds(!/%[uc]/.test(parsed.sql), () => `seed ${seed}: ${text} became ${parsed.sql}`)
    }
    assert.isAbove(taken, 500)
  })

  it("in a Redis command: as many arguments for every client (2,000 commands)", () => {
    for (let seed = 1; seed <= 2_000; seed++) {
      const random = randomOf(seed)
      const words = Array.from(
        { length: random(4) },
        () => pick(random, ["mqtt_user:%u", "%c", "password", "%u:%c", "50%%"])
      )
      const parsed = parseCommandTemplate(["HGET", ...words].join(pick(random, [" ", "  ", "\t"])))
      if (parsed instanceof InputError) return assert.fail(parsed.reason)
      const { clientId, userName = "", ...names } = namesBy(random)
      const put = (word: string) =>
        word.replace(
          /%[uc%]/g,
          (placeholder) => placeholder === "%u" ? userName : placeholder === "%c" ? clientId : "%"
        )
      assert.deepStrictEqual(argumentsOf(parsed, { ...names, clientId, userName }), ["HGET", ...words.map(put)])
    }
  })

  it("in a name of LDAP: nothing in it has a meaning there, and it can be read back (2,000 names)", () => {
    const template = cutTemplate("(&(uid=%u)(cn=x-%c))")
    for (let seed = 1; seed <= 2_000; seed++) {
      const names = namesBy(randomOf(seed))
      const text = directoryText(template, names) ?? ""
      const [, uid = "", cn = ""] = /^\(&\(uid=([^()=,+*]*)\)\(cn=x-([^()=,+*]*)\)\)$/.exec(text) ?? []
      const read = (value: string) =>
        value.replace(/\\([0-9a-f]{2})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 16)))
      holds(read(uid) === names.userName && read(cn) === names.clientId, () => `seed ${seed}: ${text}`)
    }
  })

  it("in a request: the same host, as many steps and parameters, and the values as they are (1,000 requests)", async () => {
    for (let seed = 1; seed <= 1_000; seed++) {
      const random = randomOf(seed)
      const method = pick(random, ["get", "post", "json"] as const)
      const settings = { url: "http://127.0.0.1:8080/auth/%c/x?u=%u", method, params: "user=%u,both=%c-%u" }
      const template = RequestTemplate.parse(settings, ["x-client: %c"], placeholdersOfConnect)
      if (template instanceof InputError) return assert.fail(template.reason)
      const { clientId, userName = "" } = namesBy(random)
      const nothing = { password: "", address: "", listener: "", certificateName: "", certificateSubject: "" }
      const values: RequestValues = { ...nothing, clientId, userName, topic: "", access: "", qos: "", retain: "" }
      const request = template.fill(values)
      if (request === undefined) {
        holds(/^\.{1,2}$/.test(clientId), () => `seed ${seed}: ${clientId}`)
        continue
      }
      const web = await Effect.runPromise(HttpClientRequest.toWeb(request))
      const url = new URL(web.url)
      const steps = url.pathname.split("/")
      const body = method === "get"
        ? url.searchParams
        : method === "post"
        ? new URLSearchParams(await web.text())
        : undefined
      const found = body === undefined
        ? JSON.stringify(await web.json())
        : JSON.stringify({ user: body.get("user"), both: body.get("both") })
      holds(
        url.host === "127.0.0.1:8080" && steps.length === 4 && url.searchParams.get("u") === userName,
        () => web.url
      )
      holds(decodeURIComponent(steps[2] ?? "") === clientId, () => `seed ${seed}: ${web.url}`)
      holds(
        found === JSON.stringify({ user: userName, both: `${clientId}-${userName}` }),
        () => `seed ${seed}: ${found}`
      )
    }
  })
})
