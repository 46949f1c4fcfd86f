// A rule whose web service refuses requests: it tells a wrong address from an unknown device, and shows no secret.
import { assert, describe, it } from "@effect/vitest"
import { Redacted } from "effect"
import { eventually } from "../../../support/eventually.ts"
import { freePort } from "../../../support/freePort.ts"
import { withService } from "../withService.ts"
import { verdictOf, withRulesFor, writeOnce } from "./withSink.ts"
import { MessageRulesService } from "../../../../src/features/messageRules/MessageRulesService.ts"

const rule = { name: "r", sql: `SELECT payload AS v FROM "t"`, template: "${v}" }

describe("a rule with a web service", () => {
  it.each([404, 401])("causes no dead letters while every address gives %i, and then writes all in order", (status) => {
    let [isRepairing, isThere] = [false, false]
    const taken: Array<string> = []
    return withService(
      ({ body }, response) => {
        // A repair between the oldest held result and a newer one would let the newer one pass first.
        isThere ||= isRepairing && body === "a"
        if (isThere) taken.push(body)
        response.writeHead(isThere ? 204 : status).end()
      },
      (url, seen) =>
        withRulesFor({ type: "http", url: `${url}/\${v}`, batchMillis: 0 }, [rule], async (at, statuses) => {
          const client = await at.connect(5)
          for (const v of "abcde") await client.publish("t", v, { qos: 1 })
          await eventually("the last result was tried", () => seen.some(({ body }) => body === "e"))
          await eventually("the rule is failing", () => statuses()[0]?.state === "troubled")
          isRepairing = true
          await client.publish("t", "f", { qos: 1 })
          await eventually("all are written", () => statuses()[0]?.written === 6)
          assert.deepInclude(statuses()[0], { state: "running", deadLetters: 0 })
          assert.strictEqual(taken.join(""), "abcdef")
        })
    )
  })

  it("dead-letters the results of an unknown device once the service has taken another", () => {
    const asked = new Set<string>()
    return withService(
      ({ body }, response) => {
        asked.add(body)
        response.writeHead(body === "known" ? 204 : 404).end()
      },
      (url) =>
        withRulesFor({ type: "http", url: `${url}/\${v}`, batchMillis: 0 }, [rule], async (at, statuses) => {
          const stranger = await at.connect(5)
          for (let n = 0; n < 5; n++) await stranger.publish("t", `unknown${n}`, { qos: 1 })
          // A result whose first refusal comes after the other one was taken waits for the next such proof.
          await eventually("each was tried", () => asked.size === 5)
          await eventually("the rule is failing", () => statuses()[0]?.state === "troubled")
          await (await at.connect(5)).publish("t", "known", { qos: 1 })
          await eventually("they are dead-lettered", () => statuses()[0]?.deadLetters === 5)
          assert.deepInclude(statuses()[0], { state: "running", written: 1 })
        })
    )
  })

  it("shows a failure after a long run of refusals, without their words", () =>
    withService(
      ({ body }, response) =>
        response.writeHead(body === "good" ? 204 : 400).end(body === "good" ? "" : `bad: ${body}`),
      (url) =>
        withRulesFor({ type: "http", url, batchMillis: 0 }, [rule], async (at, statuses) => {
          const client = await at.connect(5)
          for (let n = 0; n < 10; n++) await client.publish("t", "private", { qos: 1 })
          await eventually("they are dead-lettered", () => statuses()[0]?.deadLetters === 10)
          assert.strictEqual(statuses()[0]?.state, "troubled")
          assert.notInclude(statuses()[0]?.reason, "private")
          assert.include(
            at.broker.extensions.get(MessageRulesService)?.deadLettersOf("r")?.[0]?.reason,
            "status 400: bad: private"
          )
          await client.publish("t", "good", { qos: 1 })
          await eventually("it runs", () => statuses()[0]?.state === "running")
        })
    ))
})

describe("the failure of a request", () => {
  it("has no secret of the sink, even if the service repeats the request", () =>
    withService(
      (request, response) => response.writeHead(500).end(`${request.url} ${request.headers["x-key"]}`),
      async (url) => {
        const away = `http://127.0.0.1:${await freePort()}`
        for (const [origin, header] of [[url, "Key SESAME1"], [away, "SESAME1"], [url, "SESAME1 日"]]) {
          const sink = {
            type: "http",
            url: `${origin}/hook?key=SESAME%2F2&v=\${v}`,
            headers: [Redacted.make(`X-Key: ${header}`)]
          } as const
          const { response = "", message = "" } = await writeOnce(sink, "", { v: "private" }) ?? {}
          assert.match(message, /^sinks\.s: /)
          assert.notMatch(message, /SESAME|private/)
          assert.notInclude(response, "SESAME")
        }
      }
    ))

  it("follows the code of ClickHouse, not its status", () =>
    withService(({ body }, response) => {
      const { code, status } = JSON.parse(body)
      response.writeHead(status).end(`Code: ${code}. DB::Exception: no`)
    }, async (url) => {
      for (
        const [code, status, verdict] of [[469, 500, "data"], [62, 400, "setting"], [252, 500, "passing"]] as const
      ) {
        assert.strictEqual(verdictOf(await writeOnce({ type: "http", url }, "", { code, status })), verdict)
      }
    }))

  it("is one of the settings if the address is not of HTTP", async () => {
    assert.strictEqual(verdictOf(await writeOnce({ type: "http", url: "localhost:1/hook" }, "", {})), "setting")
  })
})
