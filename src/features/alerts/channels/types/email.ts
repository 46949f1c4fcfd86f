// The channel "email": one mail in plain text for all recipients, over a new SMTP connection. nodemailer composes the
// mail and speaks SMTP on a socket of the dialer, so `[outbound]` applies.
// Invariant: the login and the mail wait for TLS with a verified certificate, unless `start_tls` is false.
import { Data, Effect, Result } from "effect"
import { isIPv6, type Socket } from "node:net"
import { hostname } from "node:os"
import { domainToASCII } from "node:url"
import MailComposer from "nodemailer/lib/mail-composer"
import SMTPConnection from "nodemailer/lib/smtp-connection"
import { hostPort } from "../../../../base/platform/hostPort.ts"
import { DialRefused, dialRefusedCode } from "../../../../base/platform/outbound/addressGuard.ts"
import { whenOpen } from "../../../../base/platform/outbound/connect.ts"
import { dialerTo } from "../../../../base/platform/outbound/Dialer.ts"
import { systemCas } from "../../../../base/platform/outbound/systemCas.ts"
import { pemBlocks } from "../../../../base/platform/pem.ts"
import { backoffMillis } from "../../../../base/std/backoff.ts"
import { errorCode, messageWithCauses } from "../../../../base/std/errors.ts"
import { withoutSecrets } from "../../../../config/webSecrets.ts"
import { raisedBeside } from "../../../../metrics/generalAlerts.ts"
import { mailRefused } from "../alerts.ts"
import { ChannelFailed, type Notification } from "../Channel.ts"
import { DeferredMails } from "../DeferredMails.ts"
import { firstRetryMillis, lastRetryMillis } from "../Sender.ts"
import { type Digest, digestOf, fitted, plainText, printable, shortened } from "./digest.ts"
import { timedOut, timeLimitMillis } from "./openWeb.ts"
import type { OpenChannel, ReadChannel } from "./readChannel.ts"

const longestText = 64 * 1024
const longestResponse = 300
/** For the whole conversation. Some servers delay their greeting, or scan a mail before they respond. */
const mailMillis = 3 * timeLimitMillis

const tlsPort = 465
/** A server that expects TLS never greets, so a long wait on its usual port only delays the error. */
const tlsPortGreetingMillis = 5_000

const serverOf = ({ url }: ReadChannel) => {
  const { hostname, port, protocol } = new URL(url)
  const secure = protocol === "smtps:"
  return { host: hostname.replace(/^\[(.*)\]$/, "$1"), port: Number(port || (secure ? tlsPort : 587)), secure }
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

const isPublicName = (name: string): boolean =>
  /^(?:[a-z\d-]+\.)+[a-z][a-z\d-]*$/.test(name) &&
  !/\.(?:arpa|home|internal|lan|local|localdomain|localhost)$/.test(name)

/** EHLO takes a domain, or else the client's address (RFC 5321, 4.1.4). Google's relay refuses generic ones. */
const heloNameOf = ({ from, heloName }: ReadChannel, { localAddress = "127.0.0.1" }: Socket): string => {
  const names = [hostname(), from.slice(from.indexOf("@") + 1)].map((name) => domainToASCII(name))
  return heloName || (names.find(isPublicName) ?? `[${isIPv6(localAddress) ? "IPv6:" : ""}${localAddress}]`)
}

interface Refusal {
  readonly recipient: string
  readonly isPermanent: boolean
}

/** The server has taken the connection, and has sent nothing. */
class NoGreeting extends Data.TaggedError("NoGreeting") {}

/** Returns the recipients that the server has refused. It fails if the server takes the mail for none. */
const converse = (channel: ReadChannel, socket: Socket, mail: Buffer) =>
  Effect.callback<ReadonlyArray<Refusal>, Error>((resume) => {
    const { ca, from, password, serverName, startTls, to, username } = channel
    const server = serverOf(channel)
    const smtp = new SMTPConnection({
      ...server,
      ...serverName !== "" && { host: serverName },
      ...!server.secure && server.port === tlsPort && { greetingTimeout: tlsPortGreetingMillis },
      name: heloNameOf(channel, socket),
      connection: socket,
      requireTLS: startTls,
      ignoreTLS: !startTls,
      tls: { ca: ca === undefined ? systemCas() : [...pemBlocks(ca, "CERTIFICATE")], rejectUnauthorized: true }
    })
    const fail = (error: Error) => {
      const isSilent = !server.secure && socket.bytesRead === 0
      smtp.close()
      resume(isSilent ? Effect.fail(new NoGreeting()) : Effect.fail(error))
    }
    const send = () =>
      smtp.send({ from, to: [...to] }, mail, (error, sent) => {
        if (error) return fail(error)
        const refused = (sent.rejectedErrors ?? []).map(({ recipient = "", responseCode = 0 }) => ({
          recipient,
          isPermanent: responseCode >= 500
        }))
        const done = () => resume(Effect.succeed(refused))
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
  ["EHLO", "the greeting. Check helo_name"],
  ["HELO", "the greeting. Check helo_name"],
  ["AUTH", "the login"],
  ["MAIL", "the sender, or needs a login"],
  ["RCPT", "all recipients"],
  ["DATA", "the mail"]
])

const certificateAdvice = (code: string): string =>
  /SELF_SIGNED|^UNABLE_TO_(?:GET_ISSUER|VERIFY_LEAF)/.test(code)
    ? ". For a private CA, set ca"
    : code === "ERR_TLS_CERT_ALTNAME_INVALID"
    ? ". If that is your mail server, set server_name to a name of its certificate"
    : ""

/** The response to the TLS handshake is no TLS record. */
const noTlsCodes: ReadonlySet<string> = new Set(["ERR_SSL_WRONG_VERSION_NUMBER", "ERR_SSL_PACKET_LENGTH_TOO_LONG"])

const noTlsReason = (isImplicit: boolean): string =>
  isImplicit
    ? `the server does not speak TLS on this port. Use "smtp://" for a port with STARTTLS`
    : "the server accepts STARTTLS, but then does not speak TLS. Check its TLS settings, and any proxy in between"

const noGreetingReason = `the server sends no greeting. If this port expects TLS, as 465 does, use "smtps://"`

const failureOf = (channel: ReadChannel, error: Error): ChannelFailed => {
  const { password, username } = channel
  const { host, port, secure } = serverOf(channel)
  const encoded = [password, `\0${username}\0${password}`].map((text) => Buffer.from(text).toString("base64"))
  const secrets = password === "" ? [] : [password, ...encoded].map((secret) => ["", secret] as const)
  const shown = (text: string) => shortened(printable(withoutSecrets(text, "", "", secrets)), longestResponse)
  if (!("responseCode" in error && typeof error.responseCode === "number")) {
    // nodemailer replaces the code of an error.
    const cause = "originalCode" in error ? String(error.originalCode) : errorCode(error)
    const reason = error instanceof NoGreeting
      ? noGreetingReason
      : noTlsCodes.has(cause)
      ? noTlsReason(secure)
      : shown(messageWithCauses(error)) + certificateAdvice(cause)
    const message = `cannot reach ${hostPort(host, port)}: ${reason}`
    return new ChannelFailed({ message, isPermanent: cause === dialRefusedCode })
  }
  const command = "command" in error ? String(error.command).replace(/ .*/, "") : ""
  const refused = command === "RCPT" && channel.to.length === 1
    ? "the recipient"
    : refusals.get(command) ?? "the connection"
  return new ChannelFailed({
    message: `${hostPort(host, port)} responds with ${error.responseCode}: it refuses ${refused}`,
    response: "response" in error ? shown(String(error.response)) : undefined,
    isPermanent: error.responseCode >= 500
  })
}

export const open: OpenChannel = Effect.fnUntraced(function* (channel, host) {
  const server = serverOf(channel)
  const address = hostPort(server.host, server.port)
  const log = host.core?.log
  const deferred = host.former?.deferred ?? new DeferredMails()
  /** The recipients whose last mail the server has refused for good. */
  const refused = new Set<string>()
  let reported = ""

  const sendTo = (to: ReadonlyArray<string>, mail: Buffer) =>
    deliver({ ...channel, to }, mail).pipe(
      Effect.mapError((error) => failureOf({ ...channel, to }, error)),
      Effect.timeoutOrElse({ duration: mailMillis, orElse: () => Effect.fail(timedOut(address)) })
    )
  const refusalText = (all: Iterable<string>) =>
    `${address} refuses mail for ${[...all].join(", ")}. The other recipients got it.`
  const resolve = () => log?.alerts.resolve(mailRefused, channel.name)
  const report = (message = [...refused.size === 0 ? [] : [refusalText(refused)], ...deferred.problems].join(" ")) => {
    if (message !== "" && message !== reported) {
      log?.warning("recipients refused", { channel: channel.name, reason: message }, raisedBeside)
    }
    reported = message
    if (message === "") resolve()
    else log?.alerts.report(mailRefused, channel.name, message)
  }

  const retryAll = Effect.gen(function* () {
    for (const [recipient, queue] of deferred.queues) {
      for (const mail of queue.mails) {
        const result = yield* Effect.result(
          channel.to.includes(recipient) ? Effect.asVoid(sendTo([recipient], mail)) : Effect.void
        )
        if (Result.isFailure(result) && !result.failure.isPermanent) {
          queue.failure = result.failure.message
          break
        }
        if (Result.isFailure(result)) refused.add(recipient)
        deferred.remove(recipient, mail)
      }
    }
    report()
  })

  deferred.owners++
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      if (--deferred.owners === 0 && deferred.queues.size > 0) {
        report(`The channel closes, and drops the mails that wait for ${[...deferred.queues.keys()].join(", ")}.`)
      }
      if (reported !== "") resolve()
    })
  )
  yield* Effect.forkScoped(Effect.forever(Effect.gen(function* () {
    yield* deferred.waiting.await
    for (let retries = 0; deferred.queues.size > 0; retries++) {
      yield* Effect.delay(retryAll, backoffMillis(firstRetryMillis, lastRetryMillis, retries))
    }
  })))

  const send = Effect.fnUntraced(function* (notification: Notification) {
    const mail = yield* Effect.promise(() => compose(channel, digestOf(notification, host)))
    // The end of an alert must not overtake its begin.
    const behind = channel.to.filter((one) => deferred.queues.has(one))
    const others = channel.to.filter((one) => !behind.includes(one))
    if (others.length === 0) {
      return yield* new ChannelFailed({ message: `${address} has not taken the earlier mails yet`, isPermanent: false })
    }
    const left = yield* sendTo(others, mail)
    if (notification.isTest && left.length > 0) {
      const isPermanent = left.some((one) => one.isPermanent)
      const advice = isPermanent ? "" : " The refusal is temporary, so try again in some minutes."
      return yield* new ChannelFailed({ message: refusalText(left.map((one) => one.recipient)) + advice, isPermanent })
    }
    // A failure would bring retries, which repeat the mail for the others and hold back their next one.
    refused.clear()
    for (const recipient of behind) deferred.add(recipient, mail)
    for (const { isPermanent, recipient } of left) {
      if (isPermanent) refused.add(recipient)
      else deferred.add(recipient, mail)
    }
    report()
  })
  return { send, deferred }
})
