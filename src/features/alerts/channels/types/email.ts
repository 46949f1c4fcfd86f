// The channel "email": one mail in plain text for all recipients, over a new SMTP connection. nodemailer composes the
// mail and speaks SMTP on a socket of the dialer, so `[outbound]` applies.
// Invariant: the login and the mail wait for TLS with a verified certificate, unless `start_tls` is false.
import { Effect } from "effect"
import type { Socket } from "node:net"
import MailComposer from "nodemailer/lib/mail-composer"
import SMTPConnection from "nodemailer/lib/smtp-connection"
import { hostPort } from "../../../../base/platform/hostPort.ts"
import { DialRefused, dialRefusedCode } from "../../../../base/platform/outbound/addressGuard.ts"
import { whenOpen } from "../../../../base/platform/outbound/connect.ts"
import { dialerTo } from "../../../../base/platform/outbound/Dialer.ts"
import { systemCas } from "../../../../base/platform/outbound/systemCas.ts"
import { pemBlocks } from "../../../../base/platform/pem.ts"
import { errorCode, messageWithCauses } from "../../../../base/std/errors.ts"
import { withoutSecrets } from "../../../../config/webSecrets.ts"
import { raisedBeside } from "../../../../metrics/generalAlerts.ts"
import { mailRefused } from "../alerts.ts"
import { ChannelFailed, type Notification } from "../Channel.ts"
import { type Digest, digestOf, fitted, plainText, printable, shortened } from "./digest.ts"
import { timedOut, timeLimitMillis } from "./openWeb.ts"
import type { OpenChannel, ReadChannel } from "./readChannel.ts"

const longestText = 64 * 1024
const longestResponse = 300
/** For the whole conversation. Some servers delay their greeting, or scan a mail before they respond. */
const mailMillis = 3 * timeLimitMillis

const serverOf = ({ url }: ReadChannel) => {
  const { hostname, port, protocol } = new URL(url)
  const secure = protocol === "smtps:"
  return { host: hostname.replace(/^\[(.*)\]$/, "$1"), port: Number(port || (secure ? 465 : 587)), secure }
}

const compose = ({ from, to }: ReadChannel, digest: Digest): Promise<Buffer> =>
  new MailComposer({
    from: { name: "emqttd", address: from },
    to: to.map((address) => ({ name: "", address })),
    subject: digest.title,
    text: `${fitted(digest, plainText, ({ length }) => length <= longestText)}\n`,
    // No auto-responder replies to such a mail (RFC 3834).
    headers: { "Auto-Submitted": "auto-generated" }
  }).compile().build()

/** Returns the recipients that the server has refused. It fails if the server takes the mail for none. */
const converse = (channel: ReadChannel, socket: Socket, mail: Buffer) =>
  Effect.callback<ReadonlyArray<string>, Error>((resume) => {
    const { ca, from, password, startTls, to, username } = channel
    const smtp = new SMTPConnection({
      ...serverOf(channel),
      connection: socket,
      requireTLS: startTls,
      ignoreTLS: !startTls,
      tls: { ca: ca === undefined ? systemCas() : [...pemBlocks(ca, "CERTIFICATE")], rejectUnauthorized: true }
    })
    const fail = (error: Error) => {
      smtp.close()
      resume(Effect.fail(error))
    }
    const send = () =>
      smtp.send({ from, to: [...to] }, mail, (error, sent) => {
        if (error) return fail(error)
        const done = () => resume(Effect.succeed(sent.rejected))
        // The server has the mail, whatever it does with QUIT.
        smtp.off("error", fail).on("error", done).once("end", done).quit()
        setTimeout(done, 1_000).unref()
      })
    smtp.on("error", fail)
    smtp.connect((error) => {
      if (error) fail(error)
      else if (username === "") send()
      else smtp.login({ user: username, pass: password }, (refusal) => refusal ? fail(refusal) : send())
    })
    return Effect.sync(() => smtp.close())
  })

const deliver = Effect.fnUntraced(function* (channel: ReadChannel, mail: Buffer) {
  const { host, port } = serverOf(channel)
  const dialer = dialerTo(channel.dialLimits, { host, port })
  if (dialer instanceof DialRefused) return yield* Effect.fail<Error>(dialer)
  const socket = yield* Effect.acquireRelease(
    Effect.sync(() => dialer.plain()),
    (one) => Effect.sync(() => one.destroy())
  )
  yield* Effect.callback<void, Error>((resume) =>
    Effect.sync(whenOpen(
      { socket, openEvent: "connect", timeoutMillis: timeLimitMillis },
      () => resume(Effect.void),
      (error) => resume(Effect.fail(error))
    ))
  )
  return yield* converse(channel, socket, mail)
}, Effect.scoped)

/** By the first word of the command that the server has refused. */
const refusals: ReadonlyMap<string, string> = new Map([
  ["STARTTLS", `STARTTLS. Use "smtps://" for port 465, or start_tls = false for a server without TLS`],
  ["AUTH", "the login"],
  ["MAIL", "the sender, or needs a login"],
  ["RCPT", "all recipients"],
  ["DATA", "the mail"]
])

const caAdvice = (code: string): string =>
  /SELF_SIGNED|^UNABLE_TO_(?:GET_ISSUER|VERIFY_LEAF)/.test(code) ? ". For a private CA, set ca" : ""

/** The response to the TLS handshake is no TLS record. */
const noTlsCodes: ReadonlySet<string> = new Set(["ERR_SSL_WRONG_VERSION_NUMBER", "ERR_SSL_PACKET_LENGTH_TOO_LONG"])

const noTlsReason = (isImplicit: boolean): string =>
  isImplicit
    ? `the server does not speak TLS on this port. Use "smtp://" for a port with STARTTLS`
    : "the server accepts STARTTLS, but then does not speak TLS. Check its TLS settings, and any proxy in between"

const failureOf = (channel: ReadChannel, error: Error): ChannelFailed => {
  const { password, username } = channel
  const { host, port, secure } = serverOf(channel)
  const encoded = [password, `\0${username}\0${password}`].map((text) => Buffer.from(text).toString("base64"))
  const secrets = password === "" ? [] : [password, ...encoded].map((secret) => ["", secret] as const)
  const shown = (text: string) => shortened(printable(withoutSecrets(text, "", "", secrets)), longestResponse)
  if (!("responseCode" in error && typeof error.responseCode === "number")) {
    // nodemailer replaces the code of an error.
    const cause = "originalCode" in error ? String(error.originalCode) : errorCode(error)
    const reason = noTlsCodes.has(cause) ? noTlsReason(secure) : shown(messageWithCauses(error)) + caAdvice(cause)
    const message = `cannot reach ${hostPort(host, port)}: ${reason}`
    return new ChannelFailed({ message, isPermanent: cause === dialRefusedCode })
  }
  const refused = refusals.get("command" in error ? String(error.command).replace(/ .*/, "") : "") ?? "the connection"
  return new ChannelFailed({
    message: `${hostPort(host, port)} responds with ${error.responseCode}: it refuses ${refused}`,
    response: "response" in error ? shown(String(error.response)) : undefined,
    isPermanent: error.responseCode >= 500
  })
}

export const open: OpenChannel = Effect.fnUntraced(function* (channel, host) {
  const server = serverOf(channel)
  const address = hostPort(server.host, server.port)
  const log = host.services?.log
  let isAlerting = false
  const resolve = () => log?.alerts.resolve(mailRefused, channel.name)
  yield* Effect.addFinalizer(() => Effect.sync(() => isAlerting && resolve()))

  const send = Effect.fnUntraced(function* (notification: Notification) {
    const mail = yield* Effect.promise(() => compose(channel, digestOf(notification, host)))
    const refused = yield* deliver(channel, mail).pipe(
      Effect.mapError((error) => failureOf(channel, error)),
      Effect.timeoutOrElse({ duration: mailMillis, orElse: () => Effect.fail(timedOut(address)) })
    )
    if (refused.length === 0) return resolve()
    const message = `${address} refuses mail for ${refused.join(", ")}. The other recipients got it.`
    if (notification.isTest) return yield* new ChannelFailed({ message, isPermanent: true })
    // A failure would bring retries, which repeat the mail for the others and hold back their next one.
    isAlerting = true
    log?.warning("recipients refused", { channel: channel.name, reason: message }, raisedBeside)
    log?.alerts.report(mailRefused, channel.name, message)
  })
  return { send }
})
