// The sinks with the real databases, and with a web service that refuses some requests. Users' text stays text in each.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Redacted } from "effect"
import { randomBytes } from "node:crypto"
import { mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { canSkipVerification } from "../../../../src/base/platform/outbound/fetchTrusting.ts"
import { TestServer } from "../../../access/http/TestServer.ts"
import { certificates, opensslMissing } from "../../../support/certificates.ts"
import { missingPostgres, PostgresDatabase } from "../../../support/PostgresServer.ts"
import { missingRedis, RedisServer } from "../../../support/RedisServer.ts"
import { withService } from "../withService.ts"
import { reasonsOf, results, withSink } from "./withSink.ts"

/** Texts that would break out of their field if they were not escaped. */
const nasty = [`it's "quoted"`, "'); DROP TABLE t; --", "a,b c=d\\", "line\r\nX-Evil: 1", "ö 🙂", ""]

describe.skipIf(missingPostgres !== undefined)("PostgreSQL", () => {
  it("takes batches, refuses bad rows only, and tells a missing table from bad data", async () => {
    const server = PostgresDatabase.create()
    server.query("CREATE TABLE public.t (id text PRIMARY KEY, name text, n int)")
    const insert = "INSERT INTO public.t (id, name, n) VALUES (${id}, ${name}, ${n}) ON CONFLICT DO NOTHING"
    await withSink({ type: "postgres", url: server.url("public") }, insert, async (write) => {
      assert.isUndefined(await write(results(...nasty.map((name, n) => ({ name, n })))))
      assert.isUndefined(await write(results({ name: "again", n: 1 })))
      assert.strictEqual(server.query("SELECT count(*) FROM public.t").trim(), String(nasty.length))
      assert.strictEqual(server.query("SELECT name FROM public.t WHERE n = 1").trim(), nasty[1])
      const failure = await write(results({ name: "x", n: "no number" }))
      assert.strictEqual(failure?.kind, "data")
    })
    await withSink(
      { type: "postgres", url: server.url("public") },
      "INSERT INTO missing (a) VALUES (${a})",
      async (write) => assert.strictEqual((await write(results({ a: 1 })))?.kind, "setting")
    )
    await withSink(
      { type: "postgres", url: server.url("public") },
      "UPDATE public.t SET n = ${n} WHERE name = ${name}",
      async (write) => {
        const failure = await write(results({ name: "", n: 7 }, { name: "", n: "x" }, { name: nasty[0] ?? "", n: 8 }))
        assert.deepStrictEqual([failure?.kind, ...failure?.refused?.keys() ?? []], ["data", 1])
        assert.strictEqual(server.query("SELECT sum(n) FROM public.t WHERE n > 6").trim(), "15")
      }
    )
    const upsert =
      "INSERT INTO public.t (name, id, n) VALUES ('a', ${payload.key}, '1') ON CONFLICT (id) DO UPDATE SET n = 2"
    await withSink({ type: "postgres", url: server.url("public") }, upsert, async (write) => {
      const keyed = (...keys: ReadonlyArray<string>) => results(...keys.map((key) => ({ payload: `{"key":"${key}"}` })))
      // With "data" the writer halves the batch. Any other failure would stop the rule for ever.
      assert.strictEqual((await write(keyed("k", "k")))?.kind, "data")
      assert.strictEqual((await write(keyed(randomBytes(9_000).toString("hex"))))?.kind, "data")
      assert.isUndefined(await write(keyed("k", "l")))
      assert.strictEqual(server.query("SELECT string_agg(id, '' ORDER BY id) FROM public.t WHERE name = 'a'"), "kl")
    })
  })
})

describe.skipIf(missingRedis !== undefined)("Redis", () => {
  it("gets each value as one argument", async () => {
    const server = await RedisServer.start()
    try {
      await withSink({ type: "redis", url: server.url() }, "RPUSH names ${name}", async (write) => {
        assert.isUndefined(await write(results(...nasty.map((name) => ({ name })))))
        assert.strictEqual(server.command("LLEN", "names").trim(), String(nasty.length))
        assert.strictEqual(server.command("LINDEX", "names", "1").trim(), nasty[1])
      })
      await withSink(
        { type: "redis", url: server.url() },
        "HSET names a ${name}",
        async (write) => assert.deepStrictEqual([...(await write(results({ name: 1 })))?.refused?.keys() ?? []], [0])
      )
      await withSink({ type: "redis", url: server.url() }, "SET ${id} ${.}", async (write) => {
        assert.isUndefined(await write(results({ n: 1 })))
        assert.strictEqual(server.command("GET", "id-0").trim(), `{"n":1}`)
        server.command("CONFIG", "SET", "maxmemory", "1")
        assert.strictEqual((await write(results({ n: 2 })))?.kind, "passing")
      })
    } finally {
      await server.stop()
    }
  })
})

describe("a file", () => {
  it("has one line for each result, also after a torn line, and its rotation deletes only its own files", async () => {
    const folder = mkdtempSync(join(tmpdir(), "emqttd-sink-"))
    const path = join(folder, "out")
    try {
      writeFileSync(path, "torn")
      for (const name of ["0-notes", "2001-01-01T00-00-00.000"]) writeFileSync(`${path}.${name}`, "")
      await withSink({ type: "file", path, maxFileBytes: 20, maxFiles: 2 }, "${text}", async (write) => {
        await write(results({ text: "a\nb" }))
        await write(results({ text: "c".repeat(15) }))
      })
      const names = readdirSync(folder).toSorted()
      assert.strictEqual(names[1], "out.0-notes")
      const texts = names.map((name) => readFileSync(join(folder, name), "utf8"))
      assert.deepStrictEqual(texts, [`${"c".repeat(15)}\n`, "", "torn\na b\n"])
    } finally {
      rmSync(folder, { recursive: true })
    }
  })

  it("deletes none of its former files by default, however fast it rotates", async () => {
    const folder = mkdtempSync(join(tmpdir(), "emqttd-sink-"))
    try {
      await withSink({ type: "file", path: join(folder, "out"), maxFileBytes: 1 }, "", async (write) => {
        for (let n = 0; n < 30; n++) await write(results({ n }))
      })
      assert.lengthOf(readdirSync(folder), 30)
    } finally {
      rmSync(folder, { recursive: true })
    }
  })

  it("is a new one after another program has given it another name", async () => {
    const folder = mkdtempSync(join(tmpdir(), "emqttd-sink-"))
    const path = join(folder, "out")
    try {
      await withSink({ type: "file", path }, "", async (write) => {
        await write(results({ n: 1 }))
        renameSync(path, `${path}.1`)
        await write(results({ n: 2 }))
        assert.deepStrictEqual([`${path}.1`, path].map((one) => readFileSync(one, "utf8")), [`{"n":1}\n`, `{"n":2}\n`])
      })
    } finally {
      rmSync(folder, { recursive: true })
    }
  })
})

describe("a web service", () => {
  it("gets a request for each result, with its values in their fields", () =>
    withService((_, response) => response.end(), async (url, seen) => {
      const settings = {
        type: "http",
        url: `${url}/items/\${name}?x=1`,
        headers: [Redacted.make("X-Name: ${name}"), Redacted.make("Idempotency-Key: ${id}")]
      } as const
      await withSink(settings, "", async (write) => {
        assert.isUndefined(await write(results(...nasty.slice(0, 5).map((name) => ({ name })))))
      })
      assert.deepStrictEqual(seen.map(({ body }) => JSON.parse(body)), nasty.slice(0, 5).map((name) => ({ name })))
      assert.deepStrictEqual(
        seen.map(({ url: path }) => path),
        nasty.slice(0, 5).map((name) => `/items/${encodeURIComponent(name)}?x=1`)
      )
      assert.isUndefined(seen[3]?.headers["x-evil"])
      assert.strictEqual(seen[0]?.headers["idempotency-key"], "id-0")
    }))

  it("says by its status what happens with the results", () =>
    withService((request, response) => {
      const status = Number(JSON.parse(request.body).status)
      response.writeHead(status, status === 429 ? { "retry-after": "7" } : {}).end("because")
    }, async (url) => {
      await withSink({ type: "http", url }, "", async (write) => {
        for (const status of [429, 500, 502, 503, 408]) {
          const failure = await write(results({ status }))
          assert.strictEqual(failure?.kind, "passing", String(status))
          if (status === 429) assert.strictEqual(failure?.retryAfterMillis, 7_000)
        }
        assert.strictEqual((await write(results({ status: 401 })))?.kind, "setting")
        const refused = await write(results({ status: 200 }, { status: 422 }, { status: 400 }))
        assert.deepStrictEqual(reasonsOf(refused), [
          [1, "sinks.s: the response has status 422: because"],
          [2, "sinks.s: the response has status 400: because"]
        ])
        const busy = await write(results({ status: 200 }, { status: 422 }, { status: 429 }, { status: 200 }))
        assert.deepStrictEqual([busy?.kind, busy?.done, ...busy?.refused?.keys() ?? []], ["passing", 2, 1])
      })
    }))

  it.skipIf(opensslMissing !== undefined)("sees the certificate of the broker, if the settings name one", () => {
    const made = certificates()
    const pair = made.pair("server")
    const tls = { cert: pair.certificate, key: pair.key, ca: made.text("ca.crt"), requestCert: true }
    return Effect.runPromise(Effect.scoped(Effect.gen(function* () {
      const server = yield* TestServer.start({ ...tls, rejectUnauthorized: true })
      const settings = { type: "http", url: server.url, ca: made.file("ca.crt") } as const
      const own = { certificate: made.file("client.crt"), key: made.file("client.key") }
      yield* Effect.promise(async () => {
        await withSink(
          settings,
          "",
          async (write) => assert.strictEqual((await write(results({ a: 1 })))?.kind, "passing")
        )
        assert.strictEqual(server.asked.length, 0)
        await withSink({ ...settings, ...own }, "", async (write) => assert.isUndefined(await write(results({ a: 2 }))))
        assert.deepStrictEqual(server.asked.map(({ body }) => body), [`{"a":2}`])
        if (canSkipVerification) {
          const any = { type: "http", url: server.url, ...own, tlsVerify: false } as const
          await withSink(any, "", async (write) => assert.isUndefined(await write(results({ a: 3 }))))
          const strict = { ...any, tlsVerify: true }
          await withSink(strict, "", async (write) => assert.isDefined(await write(results({ a: 4 }))))
        }
      })
    })))
  })

  it("gets no request outside of the path in url, and may not know single names", () =>
    withService(
      (_, response) => response.writeHead(404).end(),
      (url, seen) =>
        withSink({ type: "http", url: `${url}/items/\${name}/state` }, "", async (write) => {
          const failure = await write(results({ name: ".." }, { name: "a" }))
          assert.deepStrictEqual([failure?.kind, failure?.refused?.size], ["data", 2])
          assert.deepStrictEqual(seen.map((one) => one.url), ["/items/a/state"])
        })
    ))

  it("gets a template that is not JSON as one element of a list, or as one line", () =>
    withService((_, response) => response.end(), async (url, seen) => {
      for (const body of ["list", "lines"] as const) {
        await withSink(
          { type: "http", url, body },
          "${a}",
          async (write) => assert.isUndefined(await write(results({ a: "1,\n2" })))
        )
      }
      assert.deepStrictEqual(seen.map(({ body }) => body), [`["1,\\n2"]`, "1, 2\n"])
    }))

  it("gets a list or lines of JSON if the settings say so", () =>
    withService((_, response) => response.end(), async (url, seen) => {
      await withSink(
        { type: "http", url, body: "list" },
        "",
        (write) => write(results({ a: 1 }, { a: 2 })).then(() => {})
      )
      await withSink(
        { type: "http", url, body: "lines" },
        `{"b": "\${a}", "c": \${a}}`,
        (write) => write(results({ a: `"` }, { a: 2 }, { a: `1, "admin": true` }, { a: { x: 1 } })).then(() => {})
      )
      assert.deepStrictEqual(seen.map(({ body }) => body), [
        `[{"a":1},{"a":2}]`,
        [
          `{"b": "\\"", "c": "\\""}`,
          `{"b": "2", "c": 2}`,
          `{"b": "1, \\"admin\\": true", "c": "1, \\"admin\\": true"}`,
          `{"b": "{\\"x\\":1}", "c": {"x":1}}\n`
        ].join("\n")
      ])
    }))

  it("gets lines of InfluxDB in which a value stays a value", () =>
    withService((_, response) => response.writeHead(204).end(), async (url, seen) => {
      const settings = { type: "influx", url: `${url}?precision=ms`, password: Redacted.make("secret") } as const
      const line = 'temps,client=${name},empty=${none} value=${temp},count=${n}i,text="${name}",none=${none} ${at}'
      await withSink(settings, line, async (write) => {
        const rows = ["a,b c=d\\e", ...nasty.slice(0, 4)].map((name) => ({
          name,
          temp: 20,
          n: 3,
          at: 1_700_000_000_123
        }))
        assert.deepStrictEqual([...(await write(results(...rows)))?.refused?.keys() ?? []], [3, 4])
        assert.strictEqual((await write(results({ name: "x" })))?.kind, undefined)
      })
      assert.strictEqual(seen[0]?.headers.authorization, "Token secret")
      assert.deepStrictEqual(seen[0]?.body.split("\n"), [
        `temps,client=a\\,b\\ c\\=d\\e value=20,count=3i,text="a,b c=d\\\\e" 1700000000123`,
        `temps,client=it's\\ "quoted" value=20,count=3i,text="it's \\"quoted\\"" 1700000000123`,
        `temps,client=');\\ DROP\\ TABLE\\ t;\\ -- value=20,count=3i,text="'); DROP TABLE t; --" 1700000000123`
      ])
    }))
})
