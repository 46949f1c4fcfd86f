// Mail to a real SMTP server on loopback.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { type AddressInfo, createServer } from "node:net"
import { hostname } from "node:os"
import { onTestFinished } from "vitest"
import { DeferredMails, maxDeferredMails } from "../../../../../src/features/alerts/channels/DeferredMails.ts"
import { openChannel } from "../../../../../src/features/alerts/channels/types/openChannel.ts"
import { channelDefaults } from "../../../../../src/features/alerts/settings/channels.ts"
import { certificates, opensslMissing } from "../../../../support/certificates.ts"
import { confinedSettings } from "../../../../support/confinedSettings.ts"
import { eventually } from "../../../../support/eventually.ts"
import { freePort } from "../../../../support/freePort.ts"
import { missingSmtp, startSmtp } from "../../../../support/SmtpServer.ts"
import { hostileNotification, notification, row, send } from "./sending.ts"

const alert = notification({ began: [row()] })
const login = { username: "ann", password: "sésame 1" }
const to = (url: string, more: object = {}) => ({
  type: "email",
  url,
  from: "broker@example.test",
  to: ["a@example.test", "b@example.test"],
  ...more
})
const ca = () => ({ ca: certificates().file("ca.crt") })

describe.skipIf(missingSmtp ?? opensslMissing)("e-mail", () => {
  it.each([["starttls", "smtp://localhost"], ["implicit", "smtps://127.0.0.1"]] as const)(
    "arrives with %s, a login and an own CA",
    async (tls, origin) => {
      const server = await startSmtp({ tls, password: login.password })
      assert.isUndefined(await send(to(`${origin}:${server.port}`, { ...login, ...ca() }), alert))
      await eventually("the mail", () => server.mails.length === 1)
      const [mail] = server.mails
      assert.deepInclude(mail, {
        from: "broker@example.test",
        to: ["a@example.test", "b@example.test"],
        isEncrypted: true
      })
      assert.include(mail?.headers, { subject: "Error: A queue is full [a@host]", "auto-submitted": "auto-generated" })
      assert.include(mail?.text, "meter: 3 messages are lost.\nSince 2026-01-02 03:04 UTC on a@host.\nRaise queue")

      const wrong = await send(to(`${origin}:${server.port}`, { ...login, ...ca(), password: "wrong" }), alert)
      assert.match(wrong?.message ?? "", /responds with 535: it refuses the login$/)
      assert.isTrue(wrong?.isPermanent)
    }
  )

  it.each(
    [
      ["starttls", "server"],
      ["starttls", "other"],
      ["implicit", "server"],
      ["implicit", "other"]
    ] as const
  )(
    "gives no password to a server with %s and the certificate %s, of an unknown CA or another name",
    async (tls, certificate) => {
      const server = await startSmtp({ tls, certificate, password: login.password })
      for (const host of ["localhost", "127.0.0.1"]) {
        const url = `${tls === "implicit" ? "smtps" : "smtp"}://${host}:${server.port}`
        const failure = await send(to(url, { ...login, ...certificate === "other" && ca() }), alert)
        assert.match(failure?.message ?? "", certificate === "other" ? /^cannot reach .*cert/i : /set ca$/)
      }
      assert.deepStrictEqual([server.logins, server.mails], [[], []])
    }
  )

  it("sends in clear text only with start_tls = false", async () => {
    const server = await startSmtp({ tls: "none", password: login.password })
    const url = `smtp://127.0.0.1:${server.port}`
    assert.include((await send(to(url, login), alert))?.message, "refuses STARTTLS")
    assert.isUndefined(await send(to(url, { ...login, start_tls: false }), alert))
    await eventually("the mail", () => server.mails.length === 1)
    assert.deepStrictEqual(server.logins, ["ann"])
  })

  it("names the refused recipients, and keeps texts of clients out of the headers", async () => {
    const server = await startSmtp({ tls: "none" })
    const channel = (...all: Array<string>) => to(`smtp://127.0.0.1:${server.port}`, { start_tls: false, to: all })
    const test = notification({ isTest: true })
    assert.isUndefined(await send(channel("a@x.test"), hostileNotification))
    assert.include(
      (await send(channel("a@x.test", "unknown@x.test"), test))?.message,
      "refuses mail for unknown@x.test."
    )
    assert.include(await send(channel("unknown@x.test"), alert), { isPermanent: true })
    assert.include(await send(channel("later@x.test"), alert), { isPermanent: false })
    await eventually("the mails", () => server.mails.length === 2)
    assert.notMatch(JSON.stringify(server.mails[0]?.headers), /everyone|e\.invalid/)
    assert.include(server.mails[0]?.text, "& Bcc: x@e.invalid\\u0000\\u202e\\ud800")
  })

  it.each([["starttls", "smtp"], ["implicit", "smtps"]] as const)(
    "checks server_name instead of the host, with %s",
    async (tls, scheme) => {
      const server = await startSmtp({ tls, certificate: "other" })
      const sendAs = (server_name: string) =>
        send(to(`${scheme}://127.0.0.1:${server.port}`, { ...ca(), server_name }), alert)
      for (const wrong of ["", "wrong.test"]) assert.include((await sendAs(wrong))?.message, "set server_name")
      assert.isUndefined(await sendAs("other.example"))
    }
  )

  it("greets with a domain", async () => {
    const server = await startSmtp({ tls: "none" })
    for (const helo_name of ["", "cabin.example.test"]) {
      await send(to(`smtp://127.0.0.1:${server.port}`, { start_tls: false, helo_name }), alert)
    }
    await eventually("the mails", () => server.mails.length === 2)
    assert.include(
      ["example.test", hostname().toLowerCase()].filter((name) => name.includes(".")),
      server.mails[0]?.helo
    )
    assert.strictEqual(server.mails[1]?.helo, "cabin.example.test")
  })

  it.live("retries only a deferred recipient, in order and across a reload", () =>
    Effect.gen(function* () {
      const server = yield* Effect.promise(() => startSmtp({ tls: "none" }))
      const settings = {
        ...channelDefaults,
        name: "c",
        type: "email" as const,
        url: `smtp://127.0.0.1:${server.port}`,
        startTls: false,
        from: "broker@x.test",
        to: ["a@x.test", "later@x.test", "unknown@x.test", "grey@x.test"]
      }
      const currentSettings = confinedSettings({}, {})
      const saying = (text: string) => notification({ notices: [{ rule: "r", texts: [text], count: 1 }] })
      const former = yield* Effect.scoped(
        Effect.tap(openChannel(settings, { currentSettings }), (one) => one.send(saying("#1")))
      )
      const channel = yield* openChannel(settings, { currentSettings, former })
      yield* channel.send(saying("#2"))
      const textsFor = (one: string) =>
        server.mails.filter(({ to }) => to.includes(one)).map(({ text }) => /#\d/.exec(text)?.[0])
      yield* Effect.promise(() => eventually("the retries", () => textsFor("grey@x.test").length === 2))
      assert.deepStrictEqual([textsFor("a@x.test"), textsFor("grey@x.test")], [["#1", "#2"], ["#1", "#2"]])
      assert.match(String(channel.deferred?.problems), /^[^@]*later@x\.test \(2 waiting, 0 dropped\)[^@]* 451[^@]*$/)
    }))

  it("tries again later if nothing listens", async () => {
    const failure = await send(to(`smtp://127.0.0.1:${await freePort()}`), alert)
    assert.match(failure?.message ?? "", /^cannot reach 127\.0\.0\.1:\d+: .*ECONNREFUSED/)
    assert.isFalse(failure?.isPermanent)
  })
})

it.each([
  ["smtp", "the server accepts STARTTLS, but then does not speak TLS."],
  ["smtps", "the server does not speak TLS on this port."]
])("names the cause if a server for %s:// speaks no TLS", async (scheme, cause) => {
  const server = createServer((socket) => {
    const responses = ["250-mail\r\n250 STARTTLS", "220 go ahead"]
    socket.on("error", () => {}).on("data", () => socket.write(`${responses.shift() ?? "500 unknown command"}\r\n`))
    socket.write("220 mail ESMTP\r\n")
  })
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  onTestFinished(() => void server.close())
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const failure = await send(to(`${scheme}://${address}`), alert)
  assert.include(failure?.message, `cannot reach ${address}: ${cause}`)
  assert.isFalse(failure?.isPermanent)
})

it("suggests smtps:// if the server closes without a greeting, as after a missing TLS handshake", async () => {
  const server = createServer((socket) => socket.setTimeout(50, () => socket.end()))
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  onTestFinished(() => void server.close())
  const failure = await send(to(`smtp://127.0.0.1:${(server.address() as AddressInfo).port}`), alert)
  assert.match(failure?.message ?? "", /sends no greeting.*"smtps:/)
})

it("keeps the newest mails of a deferred recipient, and counts the others", () => {
  const deferred = new DeferredMails()
  const mails = Array.from({ length: maxDeferredMails + 2 }, (_, index) => Buffer.of(index))
  for (const mail of mails) deferred.add("a", mail)
  assert.deepStrictEqual(deferred.queues.get("a"), { mails: new Set(mails.slice(2)), dropped: 2 })
})
